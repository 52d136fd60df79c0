// Package timegap finds the gaps that dominate the times of a recording, and closes those that cannot be traffic.
//
//	first reading:  times -> Survey -> Timeline
//	second reading: times -> Timeline.At -> times without the wrong gaps
//
// A forecast scales a recording to a month, and simulates its idle time. One wrong time would therefore decide the
// result, and could cost minutes of CPU time. These gaps are closed:
//
//   - The time goes back by more than a minute.
//   - A few gaps of most of an hour separate stray records from the recording, and are longer than it.
//   - A gap lasts hours, and is ten times as long as the rest of the recording.
//   - A gap is longer than the month that is forecast.
//
// Any other dominant gap may be a real pause, so it stays, and the Timeline only reports it.
//
// # Limits
//
//   - A recording with more than eight such gaps keeps them.
//   - Two short bursts that are more than three hours apart are taken for separate recordings.
package timegap

import (
	"cmp"
	"slices"
	"time"
)

const (
	// maxGaps bounds the gaps that are closed together, and the steps back.
	maxGaps = 8
	// minSteps is how many other steps between records must show what is usual.
	minSteps = 4
	// dominance is the factor by which a dominant gap exceeds what it is compared with.
	dominance = 10

	// minGap is the shortest gap that is reported. A shorter step back is left to the replay's clock.
	minGap = time.Minute
	// strayGap exceeds the usual keepalives, but not the hour of summer time.
	strayGap = 45 * time.Minute
	// loneGap is the longest silence that is believed if it happens once, and repeatedGap if it happens several
	// times, as with a daily upload.
	loneGap, repeatedGap = 3 * time.Hour, 36 * time.Hour
	// maxGap is never believed, whatever else the recording has.
	maxGap = 32 * 24 * time.Hour
)

// A Gap is the step from one record's time to the next one's.
type Gap struct {
	From, To time.Time
	// After is the caller's number for the record before the gap.
	After int
	// position counts the records before the gap.
	position int
}

// Length is negative if the time goes back.
func (g Gap) Length() time.Duration { return g.To.Sub(g.From) }

// A cursor follows the times of a recording.
type cursor struct {
	latest        time.Time // latest ignores the steps back of less than minGap.
	number, count int
}

// step returns the gap before the next record. It is empty for the first record, and for one that is slightly late.
func (c *cursor) step(number int, t time.Time) Gap {
	if c.count == 0 {
		c.latest = t
	}
	g := Gap{From: c.latest, To: t, After: c.number, position: c.count}
	if g.Length() < 0 && g.Length() > -minGap {
		g.To = g.From
	}
	c.latest, c.number = g.To, number
	c.count++
	return g
}

// A Survey collects the longest gaps of a recording in constant memory. The zero value is ready to use.
type Survey struct {
	cursor
	seconds float64 // seconds sums the steps forward. A time.Duration could overflow.
	longest []Gap   // longest has the longest first.
	back    []Gap   // back has at most maxGaps+1 steps back.
}

// Add takes the number and the time of the next record. It ignores a zero time.
func (s *Survey) Add(number int, t time.Time) {
	const kept = 2*maxGaps + 1
	if t.IsZero() {
		return
	}
	g := s.step(number, t)
	switch length := g.Length(); {
	case length >= 0:
		s.seconds += length.Seconds()
		i, _ := slices.BinarySearchFunc(s.longest, length, func(g Gap, d time.Duration) int { return cmp.Compare(d, g.Length()) })
		if i < kept {
			s.longest = slices.Insert(s.longest[:min(len(s.longest), kept-1)], i, g)
		}
	case len(s.back) <= maxGaps:
		s.back = append(s.back, g)
	}
}

// Timeline judges the gaps. The Survey must not be used afterwards. If it has not seen the whole recording, the
// Timeline also closes the later gaps that dominate everything before them.
func (s *Survey) Timeline() *Timeline {
	t := &Timeline{surveyed: s.count}
	if len(s.back) <= maxGaps {
		for _, back := range s.back {
			t.closed = append(t.closed, back)
			// A single wrong time makes two steps, which cancel each other.
			i := slices.IndexFunc(s.longest, func(g Gap) bool { return g.Length() >= minGap && (g.Length()+back.Length()).Abs() < minGap })
			if i >= 0 {
				t.closed = append(t.closed, s.remove(i))
			}
		}
	}
	for n := s.wrongGaps(); n > 0; n = s.wrongGaps() {
		for range n {
			t.closed = append(t.closed, s.remove(0))
		}
	}
	slices.SortFunc(t.closed, byPosition)
	t.usual = time.Duration(s.seconds / float64(max(s.count-1-len(t.closed), 1)) * float64(time.Second))
	_, t.mainPart = s.largestPart(t.closed)
	if s.hasPause() {
		pause := s.longest[0]
		t.Pause = &Pause{Gap: pause, MayBePeriod: dwarfs(pause.Length(), s.seconds-pause.Length().Seconds())}
	}
	return t
}

func byPosition(a, b Gap) int { return cmp.Compare(a.position, b.position) }

func dwarfs(gap time.Duration, seconds float64) bool { return gap.Seconds() >= dominance*seconds }

// remove takes one of the longest gaps out of the recording.
func (s *Survey) remove(i int) Gap {
	g := s.longest[i]
	s.longest = slices.Delete(s.longest, i, i+1)
	s.seconds -= g.Length().Seconds()
	return g
}

// standOut reports whether the n longest gaps are much longer than all others.
func (s *Survey) standOut(n int) bool {
	return n < len(s.longest) && s.count > n+minSteps && dwarfs(s.longest[n-1].Length(), s.longest[n].Length().Seconds())
}

// wrongGaps returns how many of the longest gaps cannot be traffic.
func (s *Survey) wrongGaps() int {
	if len(s.longest) > 0 && s.longest[0].Length() > maxGap {
		return 1
	}
	rest, believed := s.seconds, loneGap
	for n := 1; n <= min(maxGaps, len(s.longest)); n++ {
		gap := s.longest[n-1].Length()
		rest -= gap.Seconds()
		records, _ := s.largestPart(slices.SortedFunc(slices.Values(s.longest[:n]), byPosition))
		onlyStraysRemain := dominance*(s.count-records) <= s.count
		separatesStrays := onlyStraysRemain && gap > strayGap && gap.Seconds() > rest
		if s.standOut(n) && (separatesStrays || gap > believed && dwarfs(gap, rest)) {
			return n
		}
		believed = repeatedGap
	}
	return 0
}

// largestPart divides the recording at gaps that are in order. It returns the most records that a part has, and how
// many of the gaps precede that part.
func (s *Survey) largestPart(gaps []Gap) (records, before int) {
	start := 0
	for i := range len(gaps) + 1 {
		end := s.count
		if i < len(gaps) {
			end = gaps[i].position
		}
		if end-start > records {
			records, before = end-start, i
		}
		start = end
	}
	return records, before
}

// hasPause reports whether the longest gap has much weight in the recording.
func (s *Survey) hasPause() bool {
	if len(s.longest) == 0 || s.count <= 1+minSteps || s.longest[0].Length() < minGap {
		return false
	}
	gap := s.longest[0].Length().Seconds()
	return 2*gap > s.seconds || s.standOut(1) && dominance*gap >= s.seconds
}
