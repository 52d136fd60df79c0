package estimate

import (
	"math"
	"time"
)

// A rateFilter estimates a link's capacity as the highest lower bound among recent samples.
// Each sample gives two bounds: the bytes delivered during a packet's round trip, and the
// packet's own size over the time by which its round trip exceeded the minimum.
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
	for _, s := range f.samples {
		if s.size > 0 {
			rate = max(rate, float64(s.delivered)/s.rtt.Seconds(), float64(s.size)/max(s.rtt-minRTT, time.Millisecond).Seconds())
		}
	}
	return int(min(rate, math.MaxInt32))
}
