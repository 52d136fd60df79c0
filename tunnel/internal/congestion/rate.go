package congestion

import (
	"math"
	"slices"
	"time"
)

// A rateFilter estimates a link's capacity from two lower bounds. One is the most bytes
// delivered during a recent round trip. The other is the size of a [train] over the time from its
// start to its last acknowledgement, less the minimum round trip. That one is noisy, so its median is used.
type rateFilter struct {
	samples [16]rateSample
	next    int
}

type rateSample struct {
	delivered int
	rtt       time.Duration
	train     int           // train is the size of the train that ended with the packet.
	trainTime time.Duration // trainTime is the time from its start to the acknowledgement.
}

// add records a packet's round trip, and the bytes that were delivered during it. Small packets say little
// about capacity and are ignored.
func (f *rateFilter) add(p record, delivered int, rtt time.Duration) {
	if p.Size > smallPacket {
		f.samples[f.next] = rateSample{delivered, rtt, p.train.bytes, p.sent.Sub(p.train.start) + rtt}
		f.next = (f.next + 1) % len(f.samples)
	}
}

// estimate returns bytes per second, or 0 without samples.
func (f *rateFilter) estimate(minRTT time.Duration) int {
	var rate float64
	bySize := make([]float64, 0, len(f.samples))
	for _, s := range f.samples {
		if s.train > 0 {
			rate = max(rate, float64(s.delivered)/s.rtt.Seconds())
			bySize = append(bySize, float64(s.train)/max(s.trainTime-minRTT, time.Millisecond).Seconds())
		}
	}
	slices.Sort(bySize)
	if len(bySize) > 0 {
		rate = max(rate, bySize[(len(bySize)-1)/2])
	}
	return int(min(rate, math.MaxInt32))
}

// A train is a run of packets that leave faster than the link's estimated rate, so that each of them may
// have to wait at the bottleneck for those before it.
type train struct {
	start time.Time
	bytes int
}

// trainGap is the pause that ends a train while the rate is unknown.
const trainGap = time.Millisecond

// add records a packet, and returns the train that ends with it.
func (t *train) add(now time.Time, size int, p Path) train {
	if now.Sub(t.start) > p.TransmitTime(t.bytes)+trainGap {
		*t = train{start: now}
	}
	t.bytes += size
	return *t
}
