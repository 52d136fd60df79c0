package sites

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

// CompareP99 returns a lower confidence bound for sheaf's p99 latency, and the target that follows
// from an upper bound for plain's. With random loss or jitter, the bounds lie three standard errors
// of rank from the sample's p99. A sample of fewer than 891 messages has no such upper bound, and
// is compared at the highest quantile that has one. On other links the sample's p99 itself is used.
func CompareP99(link Link, load MatrixLoad, plain, sheaf Result) (lower, target float64) {
	const standardErrors = 3
	q := 0.99
	margin := 0.0
	n := float64(sheaf.Expected)
	if load.Commands {
		n /= float64(load.Devices) // The copies of a message share a frame, and thus its fate.
	}
	if link.Loss > 0 || link.Jitter > 0 {
		q = min(q, n/(n+standardErrors*standardErrors))
		margin = standardErrors * math.Sqrt(q*(1-q)/n)
	}
	return sheaf.Quantile(q - margin), LatencyTarget(plain.Quantile(q + margin))
}
