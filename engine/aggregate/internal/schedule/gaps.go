package schedule

import (
	"slices"
	"time"
)

// A gapPredictor estimates the time until the lane's next message, to decide whether waiting is
// worth the delay. Devices send on timers and brokers go through their subscribers in order, so the
// gap that followed a flow's last message on a topic usually follows its next one too. Gaps are
// measured whether or not a message waited, so a flow that has stopped waiting can start again.
type gapPredictor struct {
	open   *gapRecord    // open belongs to the newest message, whose gap is not yet known.
	lastAt time.Duration // lastAt is the arrival time of that message.
	mean   time.Duration // mean is a moving average of the gaps.
}

// A gapRecord holds the time from a flow's last message on a topic to the lane's next message.
type gapRecord struct {
	topic  uint16 // topic is a hash. A collision costs one frame or one window.
	known  bool
	micros uint32 // micros is capped at an hour.
}

// A gapHistory holds the records of a flow's most recent topics, newest first.
type gapHistory [3]gapRecord

const (
	// meanSamples is the approximate number of gaps in a moving average.
	meanSamples = 8
	// maxGapWaits caps a gap in the average at this many waits, so that a pause is soon forgotten.
	maxGapWaits = 4
)

// observe records a message that could be delayed by up to wait, and predicts the gap after it.
// For a topic that is not in the history h, learned is false and the gap is that of the flow's last
// message, or else the mean. h is borrowed until the next call.
func (g *gapPredictor) observe(now, wait time.Duration, h []gapRecord, topic uint16) (gap time.Duration, learned bool) {
	if g.open != nil {
		last := min(now-g.lastAt, time.Hour)
		g.open.micros = uint32(last.Microseconds())
		g.open.known = true
		g.mean += (min(last, maxGapWaits*wait) - g.mean) / meanSamples
	}
	best := h[0]
	replaced := len(h) - 1
	if i := slices.IndexFunc(h, func(r gapRecord) bool { return r.known && r.topic == topic }); i >= 0 {
		best = h[i]
		replaced = i
		learned = true
	}
	copy(h[1:], h[:replaced])
	h[0] = gapRecord{topic: topic}
	g.open = &h[0]
	g.lastAt = now
	if best.known {
		return time.Duration(best.micros) * time.Microsecond, learned
	}
	return g.mean, false
}
