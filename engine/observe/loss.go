package observe

import (
	"slices"
	"sync"
	"time"

	"sheaf/internal/base/recent"
)

const (
	// minLossEvidence is how many datagrams and frames the loss covers at least, however old they are.
	minLossEvidence = 30
	// lossStep is the least time between two stored readings.
	lossStep = time.Minute
)

// A LossReading holds the totals of a peer's lanes.
type LossReading struct {
	// Datagrams counts the thin datagrams whose loss would be noticed, and Lost those that were lost.
	Datagrams, Lost uint64
	// Streamed counts the frames on the transport's stream, whose loss only the transport sees.
	Streamed uint64
}

func (r LossReading) evidence() uint64 { return r.Datagrams + r.Streamed }

// Loss estimates the recent loss of a link, for reports only. The transport's own average leaves out thin datagrams,
// so it hardly moves while they carry the traffic. The zero value is ready, and is safe for concurrent use.
type Loss struct {
	mu sync.Mutex
	// The estimate covers the time from base to latest. steps has the later bases, oldest first. Each has more
	// evidence than the one before, so minLossEvidence bounds their number.
	base, latest LossReading
	steps        []datedLoss
}

type datedLoss struct {
	LossReading
	at time.Duration
}

// Sample records the totals, which must never fall. It must be called regularly.
func (l *Loss) Sample(now time.Duration, r LossReading) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.latest = r

	if l.beginsStep(now) {
		l.steps = append(l.steps, datedLoss{r, now})
	}
	for len(l.steps) > 0 && l.sufficesFrom(l.steps[0], now) {
		l.base = l.steps[0].LossReading
		l.steps = slices.Delete(l.steps, 0, 1)
	}
}

func (l *Loss) beginsStep(now time.Duration) bool {
	if len(l.steps) == 0 {
		return true
	}
	last := l.steps[len(l.steps)-1]
	return now-last.at >= lossStep && l.latest.evidence() > last.evidence()
}

// sufficesFrom reports whether the estimate can do without the traffic before a step.
func (l *Loss) sufficesFrom(step datedLoss, now time.Duration) bool {
	return now-step.at >= recent.Period && l.latest.evidence() >= step.evidence()+minLossEvidence
}

// Ratio returns the loss from 0 to 1. The transport's figure counts for the share of the traffic that it has carried.
// That figure also fills the evidence up to minLossEvidence, so that one early loss does not dominate.
func (l *Loss) Ratio(ofTransport float64) float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	datagrams := l.latest.Datagrams - l.base.Datagrams
	if datagrams == 0 {
		return ofTransport
	}

	evidence := max(l.latest.evidence()-l.base.evidence(), minLossEvidence)
	lost := float64(l.latest.Lost-l.base.Lost) + ofTransport*float64(evidence-datagrams)
	return min(lost/float64(evidence), 1)
}
