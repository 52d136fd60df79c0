package timegap

import (
	"slices"
	"testing"
	"time"
)

const day = 24 * time.Hour

var origin = time.Unix(1_700_000_000, 0)

// steady returns n steps of one second.
func steady(n int) []time.Duration { return slices.Repeat([]time.Duration{time.Second}, n) }

// around returns the given steps between two steady parts.
func around(before, after int, steps ...time.Duration) []time.Duration {
	return slices.Concat(steady(before), steps, steady(after))
}

// replay surveys the first records of a recording with the given steps, and returns the corrected times of all.
func replay(steps []time.Duration, surveyed int) (*Timeline, []time.Time) {
	times := []time.Time{origin}
	for i, step := range steps {
		times = append(times, times[i].Add(step))
	}
	var s Survey
	for i, at := range times[:min(surveyed, len(times))] {
		s.Add(i+1, at)
	}
	line := s.Timeline()
	for i, at := range times {
		times[i] = line.At(i+1, at)
	}
	return line, times
}

func TestGaps(t *testing.T) {
	for name, c := range map[string]struct {
		steps  []time.Duration
		closed int
		pause  time.Duration
	}{
		"steady":                 {steady(100), 0, 0},
		"two records":            {[]time.Duration{maxGap}, 0, 0},
		"more than a month":      {[]time.Duration{maxGap + 1}, 1, 0},
		"several years":          {around(2, 0, 400*day, 900*day, 50*day), 3, 0},
		"too few other steps":    {around(minSteps-1, 0, 9*day), 0, 0},
		"enough other steps":     {around(minSteps, 0, 9*day), 1, 0},
		"clock set at the start": {around(0, 100, 90*day), 1, 0},
		"late stray":             {around(100, 0, strayGap+1), 1, 0},
		"late ping":              {around(100, 0, strayGap), 0, strayGap},
		"two late strays":        {around(100, 0, day, day), 2, 0},
		"most strays":            {around(100, 0, slices.Repeat([]time.Duration{day}, maxGaps)...), maxGaps, 0},
		"too many strays":        {around(100, 0, slices.Repeat([]time.Duration{day}, maxGaps+1)...), 0, 0},
		"step in the middle":     {around(100, 100, loneGap+1), 1, 0},
		"long pause":             {around(100, 100, loneGap), 0, loneGap},
		"night":                  {around(14400, 14400, 16*time.Hour), 0, 16 * time.Hour},
		"short pause":            {around(100, 100, minGap), 0, minGap},
		"shorter pause":          {around(100, 100, minGap-1), 0, 0},
		"pause without weight":   {around(500, 500, minGap), 0, 0},
		"daily uploads":          {slices.Concat(around(50, 50, day), around(0, 50, day)), 0, 0},
		"three recordings":       {slices.Concat(around(50, 50, 9*day), around(0, 50, 4*day)), 2, 0},
		"step and pause":         {slices.Concat(around(50, 50, 9*day), around(0, 50, 5*time.Minute)), 1, 5 * time.Minute},
		"step back":              {around(100, 100, -minGap), 1, 0},
		"one early time":         {around(100, 100, -10*time.Minute, 10*time.Minute+2*time.Second), 2, 0},
		"one late time":          {around(100, 100, 9*day, -9*day), 2, 0},
		"two clocks":             {slices.Repeat([]time.Duration{time.Hour, -time.Hour}, maxGaps+1), 0, 0},
	} {
		line, times := replay(c.steps, len(c.steps)+1)
		var pause time.Duration
		if line.Pause != nil {
			pause = line.Pause.Length()
		}
		if len(line.Closed()) != c.closed || pause != c.pause {
			t.Errorf("%s: closed %v, with a pause of %v", name, line.Closed(), pause)
		}
		length := times[len(times)-1].Sub(times[0])
		want := time.Duration(len(c.steps)) * time.Second
		if c.closed > 0 && c.pause == 0 && (length-want).Abs() > time.Second {
			t.Errorf("%s: the recording lasts %v, want %v", name, length, want)
		}
	}
}

func TestLargestPartKeepsItsTimes(t *testing.T) {
	line, times := replay(around(0, 100, 90*day), 102)
	if g := line.Closed()[0]; g.After != 1 || !times[1].Equal(origin.Add(90*day)) {
		t.Errorf("the second record is at %v, after %+v", times[1], g)
	}
}

func TestSlightlyLateRecordKeepsItsTime(t *testing.T) {
	line, times := replay(around(10, 100, 1-minGap), 112)
	if len(line.Closed()) > 0 || times[11].Sub(times[10]) != 1-minGap {
		t.Errorf("closed %v; the times are %v", line.Closed(), times[10:12])
	}
}

func TestGapBeyondTheSurvey(t *testing.T) {
	for gap, want := range map[time.Duration]int{loneGap: 0, loneGap + 1: 1} {
		if line, _ := replay(around(100, 100, gap), 50); len(line.Closed()) != want {
			t.Errorf("%v: closed %v", gap, line.Closed())
		}
	}
	if line, _ := replay([]time.Duration{maxGap, maxGap + 1}, 0); len(line.Closed()) != 1 {
		t.Errorf("closed %v", line.Closed())
	}
	if line, _ := replay(around(100, 0, slices.Repeat([]time.Duration{day}, 100)...), 50); len(line.Closed()) != 4*maxGaps {
		t.Errorf("%d gaps are remembered", len(line.Closed()))
	}
}

func TestTwoBurstsMayBeAPeriod(t *testing.T) {
	for burst, want := range map[int]bool{5: true, 200: false} {
		if line, _ := replay(around(burst, burst, 1000*time.Second), 1000); line.Pause.MayBePeriod != want {
			t.Errorf("bursts of %d s: got %+v", burst, line.Pause)
		}
	}
}
