package observe

import (
	"math"
	"testing"
	"time"
)

// A lossyLink feeds a Loss. Its transport always reports 11 %.
type lossyLink struct {
	Loss
	now   time.Duration
	total LossReading
}

func (l *lossyLink) run(minutes int, each LossReading) {
	for range minutes {
		l.now += time.Minute
		l.total.Datagrams += each.Datagrams
		l.total.Lost += each.Lost
		l.total.Streamed += each.Streamed
		l.Sample(l.now, l.total)
	}
}

func (l *lossyLink) shows(t *testing.T, when string, want float64) {
	t.Helper()
	if got := l.Ratio(0.11); math.IsNaN(got) || math.Abs(got-want) > 1e-9 || len(l.steps) > minLossEvidence {
		t.Errorf("%s: %v from %d steps, want %v", when, got, len(l.steps), want)
	}
}

func TestLossFollowsTheLink(t *testing.T) {
	var l lossyLink
	l.shows(t, "without traffic", 0.11)
	l.run(10, LossReading{Datagrams: 100, Lost: 5})
	l.shows(t, "during a steady loss", 0.05)
	l.run(4, LossReading{Datagrams: 100})
	l.shows(t, "four minutes later", 0.01)
	l.run(1, LossReading{Datagrams: 100})
	l.shows(t, "five minutes later", 0)
	l.run(5, LossReading{Datagrams: 10, Streamed: 100})
	l.shows(t, "with most frames on the stream", 0.1)
	l.run(5, LossReading{Streamed: 10})
	l.shows(t, "after five minutes without datagrams", 0.11)
}

func TestLossOfAQuietSite(t *testing.T) {
	var l lossyLink
	l.run(100, LossReading{Datagrams: 1, Lost: 1})
	l.run(minLossEvidence-1, LossReading{Datagrams: 1})
	l.shows(t, "at the bound", 1.0/minLossEvidence)
	l.run(1, LossReading{Datagrams: 1})
	l.shows(t, "past the bound", 0)
	l.run(1000, LossReading{})
	l.shows(t, "in silence", 0)
}

func TestLossOutlastsASilence(t *testing.T) {
	var l lossyLink
	l.run(2, LossReading{Datagrams: 48, Lost: 5})
	l.run(1, LossReading{})
	l.run(1, LossReading{Datagrams: 4, Lost: 2})
	l.shows(t, "after the silence", 0.12)
}

func TestLossNeedsEvidence(t *testing.T) {
	var l lossyLink
	l.run(1, LossReading{Datagrams: 2, Lost: 1})
	l.shows(t, "after the first request", (1+0.11*(minLossEvidence-2))/minLossEvidence)
	l.run(1, LossReading{Datagrams: minLossEvidence - 2})
	l.shows(t, "at the bound", 1.0/minLossEvidence)
	l.run(1, LossReading{Datagrams: 1})
	l.shows(t, "past the bound", 1.0/(minLossEvidence+1))
}
