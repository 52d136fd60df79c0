package replay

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

// A Finding says what has become of the gaps of a recording.
type Finding struct {
	// Closed is in the order of the recording, and Seconds is the length of the recording without those gaps.
	Closed  []Gap
	Seconds float64
	// Pause is nil unless a dominant gap stays.
	Pause *Pause
	// Recurring is the longest gap that stays, if it lasts at least a minute and another is similar.
	Recurring time.Duration
	// IsDisordered is set if the time goes back too often to correct that.
	IsDisordered bool
	// Misjudged is a gap that a Survey of the whole recording would have treated differently, or nil.
	Misjudged *Gap
}

// A Timeline removes the closed gaps from the times of a recording. The largest part between them keeps its times,
// unless earlier parts would have to move into the past for that.
type Timeline struct {
	policy   Policy
	plan     Finding       // plan is the result of the first reading, which may have seen only the start.
	mainPart int           // mainPart is how many of its closed gaps precede the largest part.
	usual    time.Duration // usual is the mean step.
	surveyed int

	seen Survey // seen has the records that At has passed.
	met  []Gap  // met has the closed gaps that At has passed.
	// The current part begins at start in the recording, and at movedStart in the result.
	start, movedStart time.Time
	last              time.Time // last is the latest result.
}

// At takes the number and the time of the next record, and returns its corrected time. A zero time stays zero.
func (t *Timeline) At(number int, at time.Time) time.Time {
	if at.IsZero() {
		return at
	}
	g := t.seen.step(number, at)
	t.seen.collect(g)
	switch {
	case g.position == 0:
		t.start = at
		t.movedStart = t.begin(at)
	case t.closes(g):
		t.met = append(t.met, g)
		t.start = at
		t.movedStart = t.last.Add(t.replacement(g))
	}
	t.last = t.movedStart.Add(t.seen.latest.Sub(t.start))
	return t.movedStart.Add(at.Sub(t.start))
}

// replacement returns the step that takes the place of a closed gap.
func (t *Timeline) replacement(g Gap) time.Duration { return min(max(g.Length(), 0), t.usual) }

// begin returns the corrected time of the first record.
func (t *Timeline) begin(first time.Time) time.Time {
	moved := first
	for _, g := range t.plan.Closed[:t.mainPart] {
		moved = moved.Add(g.Length() - t.replacement(g))
	}
	if moved.Before(first) { // The result might precede 1970, which no capture file can hold.
		return first
	}
	return moved
}

func (t *Timeline) closes(g Gap) bool {
	const maxClosed = 4 * maxGaps
	isBreak := g.position >= t.surveyed && g.Length().Abs() > maxGap
	return len(t.met) < maxClosed && (isBreak || slices.ContainsFunc(t.plan.Closed, g.isSame))
}

// isSame ignores the positions, which change when more of a log is sorted.
func (g Gap) isSame(other Gap) bool { return g.From.Equal(other.From) && g.To.Equal(other.To) }

// Finding describes the records that the Survey or At has seen.
func (t *Timeline) Finding() Finding {
	if t.seen.count <= t.surveyed {
		return t.plan
	}
	f := t.seen.judge(t.policy)
	for _, g := range slices.Concat(f.Closed, t.met) {
		if slices.ContainsFunc(f.Closed, g.isSame) != slices.ContainsFunc(t.met, g.isSame) {
			return Finding{Closed: t.met, Seconds: f.Seconds, Misjudged: &g}
		}
	}
	return f
}
