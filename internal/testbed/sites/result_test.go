package sites

import (
	"math"
	"testing"
	"time"
)

func TestQuantileCountsMissingMessages(t *testing.T) {
	r := Result{Expected: 4, Latencies: []time.Duration{3 * time.Second, time.Second, 2 * time.Second}}
	for q, want := range map[float64]float64{0: 1, 0.5: 2, 0.51: 3, 0.75: 3, 0.76: math.Inf(1)} {
		if got := r.Quantile(q); got != want {
			t.Errorf("Quantile(%v) = %v, want %v", q, got, want)
		}
	}
}

func TestBytesPerHourCountsWarmupOnce(t *testing.T) {
	if got := (Result{WarmupBytes: 1000, Bytes: 10, Duration: 15 * time.Minute}).BytesPerHour(); got != 1040 {
		t.Errorf("got %v, want 1040", got)
	}
}

func TestCompareP99AllowsOnlyForSamplingError(t *testing.T) {
	sample := func(n, late int) Result {
		r := Result{Expected: n, Latencies: make([]time.Duration, n)}
		for i := range late {
			r.Latencies[i] = time.Second
		}
		return r
	}
	for _, c := range []struct {
		loss    float64
		n, most int // most is the highest number of late messages that is not a miss.
	}{{0, 100, 1}, {0.01, 100, 16}, {0.01, 10_000, 129}} {
		for _, late := range []int{c.most, c.most + 1} {
			lower, target := CompareP99(Link{Loss: c.loss}, MatrixLoad{}, sample(c.n, 0), sample(c.n, late))
			if missed := lower > target; missed != (late > c.most) {
				t.Errorf("loss %v, %d of %d late: missed = %v", c.loss, late, c.n, missed)
			}
		}
	}
}
