package links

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
