package replay

import (
	"cmp"
	"slices"
	"time"
)

// A gapSurvey finds the gaps that dominate the times of a recording, and a gapTimeline closes the wrong ones.
//
//	first reading:  times -> gapSurvey -> gapTimeline
//	second reading: times -> gapTimeline.At -> times without the closed gaps, and a gapFinding
//
// A forecast scales a recording to a month, so one wrong time could decide it. Gaps within a factor of two of each
// other are traffic. A step back of more than a minute and a gap of more than a year are not. The user's gapPolicy
// decides about the other dominant gaps. It can close up to eight gaps of a minute or more, from the longest down to
// the first that has a similar one. Without a policy:
//
//   - A gap of more than 32 days is closed. So is one that separates only the first record by more than three hours, or
//     only the last by more than 36, if it would otherwise be doubtful.
//   - A gap is doubtful if it lasts more than three hours, and ten times as long as the rest of the recording. So is
//     one of more than 45 minutes that separates a few records from the recording, and is longer than the recording. It
//     is closed too, because idle time costs CPU time.
//   - Any other one stays, and is reported as a pause.
//
// A recording with more than eight steps back keeps them, and the gapFinding says so.

const (
	// maxGaps bounds the gaps that are closed together, and the steps back.
	maxGaps = 8
	// minSteps is how many other steps between records must show what is usual.
	minSteps = 4
	// dominance is the factor by which a dominant gap exceeds what it is compared with.
	dominance = 10
	// similarity is the largest factor between two similar gaps.
	similarity = 2

	// minGap is the shortest gap that is reported. A shorter step back is left to the replay's clock.
	minGap = time.Minute
	// strayGap exceeds the usual keepalives, but not the hour of summer time.
	strayGap = 45 * time.Minute
	// loneGap is the longest silence between two bursts that raises no doubt.
	loneGap = 3 * time.Hour
	// lateGap exceeds the wait for a daily report.
	lateGap = 36 * time.Hour
	// monthGap is longer than what is forecast, and maxGap is the longest recording that can be scaled to that.
	monthGap = 32 * 24 * time.Hour
	maxGap   = 366 * 24 * time.Hour
)

// A gapPolicy is the user's decision about the dominant gaps.
type gapPolicy string

const (
	undecidedGaps gapPolicy = ""
	keepGaps      gapPolicy = "keep"  // keepGaps counts them as traffic.
	closeGaps     gapPolicy = "close" // closeGaps leaves them out.
)

// A timeGap is the step from one record's time to the next one's.
type timeGap struct {
	From, To time.Time
	// After is the caller's number for the record before the gap.
	After int
	// IsDoubtful is set for a closed gap that may as well be traffic.
	IsDoubtful bool
	// position counts the records before the gap.
	position int
}

// Length is negative if the time goes back.
func (g timeGap) Length() time.Duration { return g.To.Sub(g.From) }

// A gapCursor follows the times of a recording.
type gapCursor struct {
	latest        time.Time // latest ignores the steps back of less than minGap.
	number, count int
}

// step returns the gap before the next record. It is empty for the first record, and for one that is slightly late.
func (c *gapCursor) step(number int, t time.Time) timeGap {
	if c.count == 0 {
		c.latest = t
	}
	g := timeGap{From: c.latest, To: t, After: c.number, position: c.count}
	if g.Length() < 0 && g.Length() > -minGap {
		g.To = g.From
	}
	c.latest = g.To
	c.number = number
	c.count++
	return g
}

// A gapSurvey collects the longest gaps of a recording in constant memory. The zero value is ready to use.
type gapSurvey struct {
	gapCursor
	seconds float64   // seconds sums the steps forward. A time.Duration could overflow.
	longest []timeGap // longest has the longest first.
	back    []timeGap // back has at most maxGaps+1 steps back.
}

// Add takes the number and the time of the next record. It ignores a zero time.
func (s *gapSurvey) Add(number int, t time.Time) {
	if !t.IsZero() {
		s.collect(s.step(number, t))
	}
}

func (s *gapSurvey) collect(g timeGap) {
	const kept = 2*maxGaps + 1
	switch length := g.Length(); {
	case length >= 0:
		s.seconds += length.Seconds()
		i, _ := slices.BinarySearchFunc(s.longest, length, func(g timeGap, d time.Duration) int {
			return cmp.Compare(d, g.Length())
		})
		if i < kept {
			s.longest = slices.Insert(s.longest[:min(len(s.longest), kept-1)], i, g)
		}
	case len(s.back) <= maxGaps:
		s.back = append(s.back, g)
	}
}

// Timeline judges the gaps so far, and returns a gapTimeline for the recording from its start.
func (s *gapSurvey) Timeline(p gapPolicy) *gapTimeline {
	t := &gapTimeline{policy: p, plan: s.judge(p), surveyed: s.count}
	t.usual = time.Duration(t.plan.Seconds / float64(max(s.count-1-len(t.plan.Closed), 1)) * float64(time.Second))
	_, t.mainPart = s.largestPart(t.plan.Closed)
	return t
}

// judge decides about the gaps so far.
func (s *gapSurvey) judge(p gapPolicy) gapFinding {
	rest := *s
	rest.longest = slices.Clone(s.longest)
	f := gapFinding{IsDisordered: len(s.back) > maxGaps}
	if !f.IsDisordered {
		f.Closed = rest.removeStepsBack()
	}
	for rest.hasBreak(p) {
		f.Closed = append(f.Closed, rest.remove(0))
	}
	for range rest.gapsToClose(p) {
		g := rest.remove(0)
		g.IsDoubtful = p == undecidedGaps && !s.isWrongTime(g)
		f.Closed = append(f.Closed, g)
	}
	slices.SortFunc(f.Closed, byPosition)
	f.Seconds = rest.seconds
	switch {
	case rest.hasPause():
		pause := rest.longest[0]
		f.Pause = &dominantPause{timeGap: pause, MayBePeriod: dwarfs(pause.Length(), rest.seconds-pause.Length().Seconds())}
	case rest.recurs(0) && rest.longest[0].Length() >= minGap:
		f.Recurring = rest.longest[0].Length()
	}
	return f
}

// removeStepsBack returns the steps back, and the gaps that cancel them. A single wrong time makes such a pair.
func (s *gapSurvey) removeStepsBack() (removed []timeGap) {
	for _, back := range s.back {
		removed = append(removed, back)
		i := slices.IndexFunc(s.longest, func(g timeGap) bool {
			return g.Length() >= minGap && (g.Length()+back.Length()).Abs() < minGap
		})
		if i >= 0 {
			removed = append(removed, s.remove(i))
		}
	}
	return removed
}

func byPosition(a, b timeGap) int { return cmp.Compare(a.position, b.position) }

func dwarfs(gap time.Duration, seconds float64) bool { return gap.Seconds() >= dominance*seconds }

// remove takes one of the longest gaps out of the recording.
func (s *gapSurvey) remove(i int) timeGap {
	g := s.longest[i]
	s.longest = slices.Delete(s.longest, i, i+1)
	s.seconds -= g.Length().Seconds()
	return g
}

// standOut reports whether the n longest gaps are much longer than all others.
func (s *gapSurvey) standOut(n int) bool {
	return n < len(s.longest) && s.count > n+minSteps &&
		dwarfs(s.longest[n-1].Length(), s.longest[n].Length().Seconds())
}

// recurs reports whether one of the longest gaps is similar to the next shorter one.
func (s *gapSurvey) recurs(i int) bool {
	return i+1 < len(s.longest) && s.longest[i].Length().Seconds() <= similarity*s.longest[i+1].Length().Seconds()
}

// hasBreak reports whether the longest gap is too long to be part of a month's traffic.
func (s *gapSurvey) hasBreak(p gapPolicy) bool {
	if len(s.longest) == 0 {
		return false
	}
	gap := s.longest[0].Length()
	return gap > maxGap || (gap > monthGap && p != keepGaps && !s.recurs(0))
}

// gapsToClose returns how many of the longest gaps the policy closes.
func (s *gapSurvey) gapsToClose(p gapPolicy) (closed int) {
	for n := 1; n <= min(maxGaps, len(s.longest)-1) && !s.recurs(n-1); n++ {
		isLong := s.longest[n-1].Length() >= minGap
		if (p == closeGaps && isLong) || (p == undecidedGaps && s.areDoubtful(n)) {
			closed = n
		}
	}
	return closed
}

// areDoubtful reports whether the n longest gaps would decide a forecast, although a wrong clock or a break in the
// recording explains them as well as the traffic does.
func (s *gapSurvey) areDoubtful(n int) bool {
	gap := s.longest[n-1].Length()
	rest := s.seconds
	for _, g := range s.longest[:n] {
		rest -= g.Length().Seconds()
	}
	records, _ := s.largestPart(slices.SortedFunc(slices.Values(s.longest[:n]), byPosition))
	separatesStrays := dominance*(s.count-records) <= s.count && gap > strayGap && gap.Seconds() > rest
	return s.standOut(n) && (separatesStrays || (gap > loneGap && dwarfs(gap, rest)))
}

// isWrongTime reports whether a gap separates a single record that is too far away to be a periodic report. The first
// record needs less distance, because a host often sets its clock just after it has started.
func (s *gapSurvey) isWrongTime(g timeGap) bool {
	return (g.position == 1 && g.Length() > loneGap) || (g.position == s.count-1 && g.Length() > lateGap)
}

// largestPart divides the recording at gaps that are in order. It returns the most records that a part has, and how
// many of the gaps precede that part.
func (s *gapSurvey) largestPart(gaps []timeGap) (records, before int) {
	start := 0
	for i := range len(gaps) + 1 {
		end := s.count
		if i < len(gaps) {
			end = gaps[i].position
		}
		if end-start > records {
			records = end - start
			before = i
		}
		start = end
	}
	return records, before
}

// hasPause reports whether the longest gap has much weight in the recording.
func (s *gapSurvey) hasPause() bool {
	if len(s.longest) == 0 || s.count <= 1+minSteps || s.longest[0].Length() < minGap || s.recurs(0) {
		return false
	}
	gap := s.longest[0].Length().Seconds()
	return 2*gap > s.seconds || (s.standOut(1) && dominance*gap >= s.seconds)
}
