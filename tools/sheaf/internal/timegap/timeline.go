package timegap

import (
	"slices"
	"time"
)

// A Pause is a dominant gap that may be real.
type Pause struct {
	Gap
	// MayBePeriod is set if it separates two short bursts, which may recur at that interval.
	MayBePeriod bool
}

// A Timeline removes the wrong gaps from the times of a recording. The largest part between them keeps its times,
// unless earlier parts would have to move into the past for that.
type Timeline struct {
	// Pause is nil unless a dominant gap stays.
	Pause *Pause

	closed   []Gap         // closed is in the order of the recording.
	mainPart int           // mainPart is how many of those precede the largest part.
	usual    time.Duration // usual is the mean step.
	surveyed int

	cursor
	met []Gap // met has the closed gaps that At has passed.
	// The current part begins at start in the recording, and at movedStart in the result.
	start, movedStart time.Time
	first, last       time.Time // These are the first and the latest result.
}

// At takes the number and the time of the next record, and returns its corrected time. A zero time stays zero.
func (t *Timeline) At(number int, at time.Time) time.Time {
	if at.IsZero() {
		return at
	}
	switch g := t.step(number, at); {
	case g.position == 0:
		t.start, t.movedStart = at, t.begin(at)
		t.first = t.movedStart
	case t.closes(g):
		t.met = append(t.met, g)
		t.start, t.movedStart = at, t.last.Add(t.replacement(g))
	}
	t.last = t.movedStart.Add(t.latest.Sub(t.start))
	return t.movedStart.Add(at.Sub(t.start))
}

// replacement returns the step that takes the place of a closed gap.
func (t *Timeline) replacement(g Gap) time.Duration { return min(max(g.Length(), 0), t.usual) }

// begin returns the corrected time of the first record.
func (t *Timeline) begin(first time.Time) time.Time {
	moved := first
	for _, g := range t.closed[:t.mainPart] {
		moved = moved.Add(g.Length() - t.replacement(g))
	}
	if moved.Before(first) { // The result might precede 1970, which no capture file can hold.
		return first
	}
	return moved
}

func (t *Timeline) closes(g Gap) bool {
	const maxClosed = 4 * maxGaps
	switch {
	case len(t.met) == maxClosed:
		return false
	case g.position >= t.surveyed && g.Length() > maxGap:
		return true
	case slices.ContainsFunc(t.closed, func(c Gap) bool { return c.From.Equal(g.From) && c.To.Equal(g.To) }):
		return true
	}
	isNew := g.position >= t.surveyed && g.position > minSteps
	return isNew && g.Length() > loneGap && dwarfs(g.Length(), t.last.Sub(t.first).Seconds())
}

// Closed returns the gaps that At has removed so far.
func (t *Timeline) Closed() []Gap { return t.met }
