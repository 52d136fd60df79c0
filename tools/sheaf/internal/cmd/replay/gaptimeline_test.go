package replay

import (
	"slices"
	"testing"
	"time"
)

const oneDay = 24 * time.Hour

var origin = time.Unix(1_700_000_000, 0)

// steady returns n steps of one second.
func steady(n int) []time.Duration { return slices.Repeat([]time.Duration{time.Second}, n) }

// around returns the given steps between two steady parts.
func around(before, after int, steps ...time.Duration) []time.Duration {
	return slices.Concat(steady(before), steps, steady(after))
}

// replay surveys the first records of a recording with the given steps, and returns the corrected times of all.
func replaySteps(steps []time.Duration, surveyed int) (gapFinding, []time.Time) {
	return replayWith(undecidedGaps, steps, surveyed)
}

func replayWith(p gapPolicy, steps []time.Duration, surveyed int) (gapFinding, []time.Time) {
	times := []time.Time{origin}
	for i, step := range steps {
		times = append(times, times[i].Add(step))
	}
	var s gapSurvey
	for i, at := range times[:min(surveyed, len(times))] {
		s.Add(i+1, at)
	}
	line := s.Timeline(p)
	for i, at := range times {
		times[i] = line.At(i+1, at)
	}
	return line.Finding(), times
}

func TestGaps(t *testing.T) {
	for name, c := range map[string]struct {
		steps  []time.Duration
		closed int
		pause  time.Duration
	}{
		"steady":                 {steady(100), 0, 0},
		"two records":            {[]time.Duration{monthGap}, 0, 0},
		"more than a month":      {[]time.Duration{monthGap + 1}, 1, 0},
		"several years":          {around(2, 0, 400*oneDay, 900*oneDay, 50*oneDay), 3, 0},
		"too few other steps":    {around(minSteps-1, 0, 9*oneDay), 0, 0},
		"enough other steps":     {around(minSteps, 0, 9*oneDay), 1, 0},
		"clock set at the start": {around(0, 100, 90*oneDay), 1, 0},
		"late stray":             {around(100, 0, strayGap+1), 1, 0},
		"late ping":              {around(100, 0, strayGap), 0, strayGap},
		"two late strays":        {around(100, 0, oneDay, 3*oneDay), 2, 0},
		"hourly reports":         {around(100, 0, slices.Repeat([]time.Duration{time.Hour}, 6)...), 0, 0},
		"step in the middle":     {around(100, 100, loneGap+1), 1, 0},
		"long pause":             {around(100, 100, loneGap), 0, loneGap},
		"night":                  {around(14400, 14400, 16*time.Hour), 0, 16 * time.Hour},
		"short pause":            {around(100, 100, minGap), 0, minGap},
		"shorter pause":          {around(100, 100, minGap-1), 0, 0},
		"pause without weight":   {around(500, 500, minGap), 0, 0},
		"daily uploads":          {slices.Concat(around(50, 50, oneDay), around(0, 50, oneDay)), 0, 0},
		"three recordings":       {slices.Concat(around(50, 50, 9*oneDay), around(0, 50, 4*oneDay)), 2, 0},
		"step and pause":         {slices.Concat(around(50, 50, 9*oneDay), around(0, 50, 5*time.Minute)), 1, 5 * time.Minute},
		"step back":              {around(100, 100, -minGap), 1, 0},
		"one early time":         {around(100, 100, -10*time.Minute, 10*time.Minute+2*time.Second), 2, 0},
		"one late time":          {around(100, 100, 9*oneDay, -9*oneDay), 2, 0},
		"two clocks":             {slices.Repeat([]time.Duration{time.Hour, -time.Hour}, maxGaps+1), 0, 0},
	} {
		line, times := replaySteps(c.steps, len(c.steps)+1)
		var pause time.Duration
		if line.Pause != nil {
			pause = line.Pause.Length()
		}
		if len(line.Closed) != c.closed || pause != c.pause {
			t.Errorf("%s: closed %v, with a pause of %v", name, line.Closed, pause)
		}
		length := times[len(times)-1].Sub(times[0])
		want := time.Duration(len(c.steps)) * time.Second
		if c.closed > 0 && c.pause == 0 && (length-want).Abs() > time.Second {
			t.Errorf("%s: the recording lasts %v, want %v", name, length, want)
		}
	}
}

func TestLargestPartKeepsItsTimes(t *testing.T) {
	line, times := replaySteps(around(0, 100, 90*oneDay), 102)
	if g := line.Closed[0]; g.After != 1 || !times[1].Equal(origin.Add(90*oneDay)) {
		t.Errorf("the second record is at %v, after %+v", times[1], g)
	}
}

func TestSlightlyLateRecordKeepsItsTime(t *testing.T) {
	line, times := replaySteps(around(10, 100, 1-minGap), 112)
	if len(line.Closed) > 0 || times[11].Sub(times[10]) != 1-minGap {
		t.Errorf("closed %v; the times are %v", line.Closed, times[10:12])
	}
}

func TestPolicies(t *testing.T) {
	growing := []time.Duration{time.Hour}
	for range maxGaps {
		growing = append(growing, growing[len(growing)-1]*21/10)
	}
	for name, c := range map[string]struct {
		steps      []time.Duration
		isDoubtful bool
		closed     [3]int // closed is for undecidedGaps, keepGaps and closeGaps.
	}{
		"stray":               {around(0, 100, loneGap), true, [3]int{1, 0, 1}},
		"wrong first time":    {around(0, 100, loneGap+1), false, [3]int{1, 0, 1}},
		"two early records":   {around(1, 100, oneDay), true, [3]int{1, 0, 1}},
		"one daily report":    {around(100, 0, lateGap), true, [3]int{1, 0, 1}},
		"wrong last time":     {around(100, 0, lateGap+1), false, [3]int{1, 0, 1}},
		"two late records":    {around(100, 1, 9*oneDay), true, [3]int{1, 0, 1}},
		"two recordings":      {around(100, 100, oneDay), true, [3]int{1, 0, 1}},
		"pause":               {around(100, 100, minGap), false, [3]int{0, 0, 1}},
		"similar":             {around(100, 0, oneDay, similarity*oneDay), false, [3]int{}},
		"not similar":         {around(100, 0, oneDay, similarity*oneDay+time.Second), true, [3]int{2, 0, 2}},
		"quarterly":           {around(100, 0, 90*oneDay, 91*oneDay), false, [3]int{}},
		"stray among reports": {around(100, 0, time.Hour, time.Hour, 9*oneDay), false, [3]int{1, 0, 1}},
		"most gaps":           {around(100, 0, growing[:maxGaps]...), true, [3]int{maxGaps, 0, maxGaps}},
		"too many gaps":       {around(100, 0, growing...), false, [3]int{0, 0, maxGaps}},
		"night among reports": {append(slices.Repeat([]time.Duration{time.Hour}, 14), 8*time.Hour), false, [3]int{0, 0, 1}},
		"shorter pause":       {around(100, 100, minGap-1), false, [3]int{}},
		"a year":              {around(0, 100, maxGap), false, [3]int{1, 0, 1}},
		"more than a year":    {around(0, 100, maxGap+1, maxGap+1), false, [3]int{2, 2, 2}},
		"step back":           {around(100, 100, -oneDay), false, [3]int{1, 1, 1}},
	} {
		for i, p := range []gapPolicy{undecidedGaps, keepGaps, closeGaps} {
			f, _ := replayWith(p, c.steps, len(c.steps)+1)
			isDoubtful := slices.ContainsFunc(f.Closed, func(g timeGap) bool { return g.IsDoubtful })
			if len(f.Closed) != c.closed[i] || isDoubtful != (c.isDoubtful && p == undecidedGaps) {
				t.Errorf("%s with %q: closed %v", name, p, f.Closed)
			}
		}
	}
}

func TestDisorder(t *testing.T) {
	for _, n := range []int{maxGaps, maxGaps + 1} {
		if f, _ := replaySteps(slices.Repeat([]time.Duration{-time.Hour}, n), n+1); f.IsDisordered != (n > maxGaps) {
			t.Errorf("%d steps back: got %+v", n, f)
		}
	}
}

func TestGapBeyondTheSurvey(t *testing.T) {
	for gap, isMisjudged := range map[time.Duration]bool{loneGap: false, loneGap + 1: true, -oneDay: true, maxGap: true, maxGap + 1: false} {
		if f, _ := replaySteps(around(100, 100, gap), 50); (f.Misjudged != nil) != isMisjudged || (f.Pause != nil) != (gap == loneGap) {
			t.Errorf("%v: got %+v", gap, f)
		}
	}
	if f, _ := replayWith(keepGaps, around(100, 100, oneDay), 50); f.Misjudged != nil {
		t.Errorf("a gap that is kept needs no survey, but got %+v", f)
	}
	if f, _ := replaySteps(slices.Concat(around(20, 100, oneDay), around(0, 20, oneDay)), 50); f.Misjudged == nil {
		t.Errorf("the closed gap has a similar one later, but got %+v", f)
	}
	if f, _ := replaySteps(around(100, 0, slices.Repeat([]time.Duration{maxGap + 1}, 100)...), 50); len(f.Closed) != 4*maxGaps {
		t.Errorf("%d gaps are remembered", len(f.Closed))
	}
}

func TestTwoBurstsMayBeAPeriod(t *testing.T) {
	for burst, want := range map[int]bool{5: true, 200: false} {
		if line, _ := replaySteps(around(burst, burst, 1000*time.Second), 1000); line.Pause.MayBePeriod != want {
			t.Errorf("bursts of %d s: got %+v", burst, line.Pause)
		}
	}
}
