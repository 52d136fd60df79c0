package links

import (
	"math"
	"slices"
	"time"
)

// A Result is the measurement of one load on one profile.
type Result struct {
	WarmupBytes int           // WarmupBytes counts IP bytes in both directions, including all set-up.
	Bytes       int           // Bytes counts IP bytes in both directions after the warm-up.
	Duration    time.Duration // Duration is the time over which Bytes was counted.
	Downloaded  int           // Downloaded is the payload that a download received in that time.

	Expected  int             // Expected is the number of deliveries that were due in that time.
	Latencies []time.Duration // Latencies has an entry for each of them that arrived.
}

// BytesPerHour returns the bytes of the warm-up plus those of an hour at the measured rate.
func (r Result) BytesPerHour() float64 {
	return float64(r.WarmupBytes) + float64(r.Bytes)/r.Duration.Hours()
}

// Quantile returns the nearest-rank quantile q of the latency in seconds. A message that did
// not arrive has infinite latency.
func (r Result) Quantile(q float64) float64 {
	rank := max(1, int(math.Ceil(min(q, 1)*float64(r.Expected))))
	if rank > len(r.Latencies) {
		return math.Inf(1)
	}
	return slices.Sorted(slices.Values(r.Latencies))[rank-1].Seconds()
}

// LatencyTarget returns the highest acceptable p99 latency, given that of plain forwarding.
// Both are in seconds.
func LatencyTarget(plain float64) float64 { return 1.25*plain + 0.05 }
