package lane

import (
	"testing"
	"time"
)

func TestWaitPercentiles(t *testing.T) {
	for d := time.Microsecond; d < time.Hour; d += d / 20 {
		var w waits
		w.add(d, 1)
		if got, want := w.percentile(50), min(d, 17*time.Minute); (got - want).Abs() > want/16+time.Microsecond {
			t.Fatalf("%v is told as %v", d, got)
		}
	}
	const us = time.Microsecond
	var w waits
	for _, c := range []struct{ packets, wait, p50, p99 time.Duration }{{0, 0, 0, 0}, {99, 2, 2, 2}, {1, 9, 2, 2}, {1, 9, 2, 9}, {97, 5, 2, 9}, {1, 5, 5, 9}} {
		w.add(c.wait*us, int(c.packets))
		if w.percentile(50) != c.p50*us || w.percentile(99) != c.p99*us {
			t.Errorf("after %d, the percentiles 50 and 99 are %v and %v, want the last two figures in µs", c, w.percentile(50), w.percentile(99))
		}
	}
}
