package congestion

import (
	"math"
	"testing"
	"time"
)

// CUBIC would return to its peak within seconds, and take a policed link from the TCP flows beside it.
func TestPolicedWindowGrowsNoFasterThanReno(t *testing.T) {
	for _, c := range []struct {
		name       string
		size, want float64
	}{
		{"a large window", 50 * fullPacket, 50*fullPacket + cubicAlpha*fullPacket},
		{"a small window", fullPacket, policedGrowth * fullPacket},
	} {
		start := time.Unix(1, 0)
		b := backoff{policed: true, reduced: start, peak: 2 * c.size, from: c.size, reno: c.size}
		if got := b.ceiling(start.Add(10*time.Second), c.size); math.Abs(got-c.want) > 1 {
			t.Errorf("%s of %.0f bytes may grow to %.0f, want %.0f", c.name, c.size, got, c.want)
		}
	}
}
