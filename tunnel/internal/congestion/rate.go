package congestion

import (
	"math"
	"slices"
	"time"
)

// A rateFilter estimates a link's capacity from two lower bounds. One is the most bytes
// delivered during a recent round trip. The other is a packet's size over the time by which
// its round trip exceeded the minimum. That one is noisy, so its median is used.
type rateFilter struct {
	samples [16]rateSample
	next    int
}

type rateSample struct {
	delivered, size int
	rtt             time.Duration
}

// add records a sample. Small packets say little about capacity and are ignored.
func (f *rateFilter) add(delivered, size int, rtt time.Duration) {
	if size > smallPacket {
		f.samples[f.next] = rateSample{delivered, size, rtt}
		f.next = (f.next + 1) % len(f.samples)
	}
}

// estimate returns bytes per second, or 0 without samples.
func (f *rateFilter) estimate(minRTT time.Duration) int {
	var rate float64
	bySize := make([]float64, 0, len(f.samples))
	for _, s := range f.samples {
		if s.size > 0 {
			rate = max(rate, float64(s.delivered)/s.rtt.Seconds())
			bySize = append(bySize, float64(s.size)/max(s.rtt-minRTT, time.Millisecond).Seconds())
		}
	}
	slices.Sort(bySize)
	if len(bySize) > 0 {
		rate = max(rate, bySize[(len(bySize)-1)/2])
	}
	return int(min(rate, math.MaxInt32))
}
