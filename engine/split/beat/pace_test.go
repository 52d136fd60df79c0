package beat

import (
	"testing"
	"time"
)

func TestPaceFor(t *testing.T) {
	for silence, want := range map[time.Duration]time.Duration{
		1334 * time.Millisecond: time.Second,
		5 * time.Second:         3750 * time.Millisecond,
		time.Minute:             44 * time.Second,
		Never:                   14 << 15 * paceUnit,
	} {
		if got := paceFor(silence).duration(); got != want {
			t.Errorf("pace for a silence of %v = %v, want %v", silence, got, want)
		}
	}
	if got := paceFor(1333 * time.Millisecond); got != 0 {
		t.Errorf("pace below the floor = %v, want none", got.duration())
	}
}

func TestBeatsThatShareAFrameCountLess(t *testing.T) {
	var l Load
	for _, at := range []time.Duration{10, 11, 13, 14} {
		l.Add(at*time.Second, 4*time.Second)
	}
	if want := int64(2*exchangeCost + 2); l.sent.cost != want {
		t.Errorf("cost of four beats in two frames = %d, want %d", l.sent.cost, want)
	}
}
