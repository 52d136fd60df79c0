package stack

import (
	"testing"
	"testing/synctest"
	"time"
)

// Virtual time stands for a coarse clock, which does not advance between two readings.
func TestClockNeverRepeatsATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClock()
		time.Sleep(time.Second)
		first := c.NowMonotonic()
		if gap := c.NowMonotonic().Sub(first); gap != time.Nanosecond {
			t.Errorf("two readings at the same time are %v apart", gap)
		}
		time.Sleep(time.Second)
		if gap := c.NowMonotonic().Sub(first); gap != time.Second {
			t.Errorf("a second later, the clock has advanced by %v", gap)
		}
	})
}
