package thin

import (
	"math/rand/v2"
	"testing"
	"time"
)

// A lost answer also counts as a loss, so the number of sent datagrams alone would double the figure.
func TestLossesPerCrossingMatchTheLink(t *testing.T) {
	const loss = 0.03
	for name, c := range map[string]struct {
		gap, delay time.Duration
		asks       bool
	}{
		"one way":           {time.Second, 50 * ms, false},
		"requests":          {2 * time.Second, 50 * ms, true},
		"frequent requests": {100 * ms, 20 * ms, true},
		"sparse requests":   {10 * time.Second, 50 * ms, true},
		"satellite":         {5 * time.Second, 300 * ms, true},
	} {
		random := rand.New(rand.NewPCG(1, 2))
		l := newLink(t, c.delay, Config{})
		l.b.cfg.PeerMaySleep = true
		l.a.fate = func(Datagram) []time.Duration {
			if random.Float64() < loss {
				return nil
			}
			return []time.Duration{0}
		}
		l.b.fate = l.a.fate

		for range 10_000 {
			l.a.write(report+1, c.asks)
			for end := l.now + c.gap; l.now < end; {
				l.run(c.delay)
				if _, isOwed := l.b.AnswerAt(); isOwed {
					l.b.write(report+1, false)
				}
			}
		}

		ends := []*side{l.a}
		if c.asks {
			ends = append(ends, l.b)
		}
		for i, end := range ends {
			s := end.Stats()
			if got := float64(s.LostCrossings) / float64(s.Crossings); got < 0.75*loss || got > 1.25*loss {
				t.Errorf("%s: end %d measures %.3f from %+v", name, i, got, s)
			}
		}
	}
}

func TestSleepingRadioLosesNoCrossings(t *testing.T) {
	for sleep := 500 * ms; sleep < 3*time.Second; sleep += 10 * ms {
		l := newLink(t, 50*ms, Config{})
		l.a.cfg.PeerMaySleep = true
		l.exchange()
		l.run(time.Minute)

		wakesAt := l.now + sleep
		l.a.lag = func() time.Duration { return max(wakesAt-l.now, 0) }
		l.a.fate = func(Datagram) []time.Duration { return []time.Duration{l.a.lag()} }
		l.exchange()
		l.run(time.Minute)

		if hub, site := l.a.Stats(), l.b.Stats(); hub.Losses == 0 || hub.LostCrossings+site.LostCrossings > 0 {
			t.Errorf("after a sleep of %v, the hub counts %+v and the site %+v", sleep, hub, site)
		}
	}
}

func TestRequestCountsWhileThePeerIsAwake(t *testing.T) {
	for pause, want := range map[time.Duration]uint64{minAwake - 1: 1, minAwake: 0} {
		l := newLink(t, 50*ms, Config{PeerMaySleep: true})
		l.exchange()
		l.run(l.delay + pause)
		l.a.fate = loseOnce(2)
		l.exchange()

		if s := l.a.Stats(); s.Losses != 1 || s.LostCrossings != want || s.Crossings != 2*want {
			t.Errorf("after a pause of %v: %+v", pause, s)
		}
	}
}
