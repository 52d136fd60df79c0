package replay

import (
	"slices"
	"time"
)

// A dominantPause is a dominant gap that may be real.
type dominantPause struct {
	timeGap
	// MayBePeriod is set if it separates two short bursts, which may recur at that interval.
	MayBePeriod bool
}

// A gapFinding says what has become of the gaps of a recording.
type gapFinding struct {
	// Closed is in the order of the recording, and Seconds is the length of the recording without those gaps.
	Closed  []timeGap
	Seconds float64
	// Pause is nil unless a dominant gap stays.
	Pause *dominantPause
	// Recurring is the longest gap that stays, if it lasts at least a minute and another is similar.
	Recurring time.Duration
	// IsDisordered is set if the time goes back too often to correct that.
	IsDisordered bool
	// Misjudged is a gap that a gapSurvey of the whole recording would have treated differently, or nil.
	Misjudged *timeGap
}

// A gapTimeline removes the closed gaps from the times of a recording. The largest part between them keeps its times,
// unless earlier parts would have to move into the past for that.
type gapTimeline struct {
	policy   gapPolicy
	plan     gapFinding    // plan is the result of the first reading, which may have seen only the start.
	mainPart int           // mainPart is how many of its closed gaps precede the largest part.
	usual    time.Duration // usual is the mean step.
	surveyed int

	seen gapSurvey // seen has the records that At has passed.
	met  []timeGap // met has the closed gaps that At has passed.
	// The current part begins at start in the recording, and at movedStart in the result.
	start, movedStart time.Time
	last              time.Time // last is the latest result.
}

// At takes the number and the time of the next record, and returns its corrected time. A zero time stays zero.
func (t *gapTimeline) At(number int, at time.Time) time.Time {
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
func (t *gapTimeline) replacement(g timeGap) time.Duration { return min(max(g.Length(), 0), t.usual) }

// begin returns the corrected time of the first record.
func (t *gapTimeline) begin(first time.Time) time.Time {
	moved := first
	for _, g := range t.plan.Closed[:t.mainPart] {
		moved = moved.Add(g.Length() - t.replacement(g))
	}
	if moved.Before(first) { // The result might precede 1970, which no capture file can hold.
		return first
	}
	return moved
}

func (t *gapTimeline) closes(g timeGap) bool {
	const maxClosed = 4 * maxGaps
	isBreak := g.position >= t.surveyed && g.Length().Abs() > maxGap
	return len(t.met) < maxClosed && (isBreak || slices.ContainsFunc(t.plan.Closed, g.isSame))
}

// isSame ignores the positions, which change when more of a log is sorted.
func (g timeGap) isSame(other timeGap) bool { return g.From.Equal(other.From) && g.To.Equal(other.To) }

// Finding describes the records that the gapSurvey or At has seen.
func (t *gapTimeline) Finding() gapFinding {
	if t.seen.count <= t.surveyed {
		return t.plan
	}
	f := t.seen.judge(t.policy)
	for _, g := range slices.Concat(f.Closed, t.met) {
		if slices.ContainsFunc(f.Closed, g.isSame) != slices.ContainsFunc(t.met, g.isSame) {
			return gapFinding{Closed: t.met, Seconds: f.Seconds, Misjudged: &g}
		}
	}
	return f
}
