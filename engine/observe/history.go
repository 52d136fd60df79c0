package observe

import (
	"slices"
	"sync"
	"time"

	"sheaf/engine/status"
)

const (
	// historySpan is how far back a History reaches.
	historySpan = 24 * time.Hour
	// A History has at most historySteps intervals, whose length starts at minStep and doubles
	// until they cover historySpan.
	historySteps = 270
	minStep      = 5 * time.Second
	maxStep      = historySpan / historySteps
)

// History keeps samples of the traffic totals for the last day. It starts with one sample every
// five seconds, so that a new gateway has a chart at once, and thins them out as time passes.
// The totals are cumulative, so dropping a sample loses resolution but no bytes.
type History struct {
	mu     sync.Mutex
	points []point
}

type point struct {
	at     time.Duration
	totals status.Totals
}

// Add records the current totals. Calls must be in the order of time.
func (h *History) Add(now time.Duration, totals status.Totals) {
	h.mu.Lock()
	defer h.mu.Unlock()
	step := minStep
	for step < maxStep && now > historySteps*step {
		step *= 2
	}
	h.points = slices.DeleteFunc(h.points, func(p point) bool { return now-p.at > historySpan })
	h.points = append(h.points, point{now, totals})
	h.points = slices.CompactFunc(h.points, func(a, b point) bool { return a.at/step == b.at/step })
}

// Samples returns the history, oldest first, and ends it with the current totals. It dates the samples
// backwards from the given wall clock time, so they stay in order when a router sets its clock.
func (h *History) Samples(now time.Duration, wall time.Time, current status.Totals) []status.Sample {
	h.mu.Lock()
	defer h.mu.Unlock()
	samples := make([]status.Sample, 0, len(h.points)+1)
	for _, p := range h.points {
		if now-p.at >= time.Second { // No two samples may have the same timestamp.
			samples = append(samples, status.Sample{At: wall.Add(p.at - now).Unix(), Totals: p.totals})
		}
	}
	return append(samples, status.Sample{At: wall.Unix(), Totals: current})
}
