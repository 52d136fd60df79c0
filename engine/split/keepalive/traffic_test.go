package keepalive

import (
	"testing"
	"time"
)

func TestOnlyRegularArrivalsAreMissed(t *testing.T) {
	const interval = 4 * time.Second
	for gap, overdue := range map[time.Duration]time.Duration{
		minGap - 1: Never, minGap: interval * 3 / 4, maxGap: maxGap * 3 / 2, maxGap + 1: Never,
	} {
		var traffic Traffic
		last := time.Hour + gap
		traffic.Arrived(time.Hour)
		traffic.Arrived(last)
		at := last + min(overdue, time.Hour)
		before, then := traffic.Doubt(at-1, interval, last, 0) != NoDoubt, traffic.Doubt(at, interval, last, 0) == Overdue
		if before || then != (overdue != Never) {
			t.Errorf("with a gap of %v: in doubt before %v: %v, and then: %v", gap, at-last, before, then)
		}
	}
}
