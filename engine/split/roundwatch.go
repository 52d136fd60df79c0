package split

import (
	"time"

	"sheaf/tunnel"
)

// sampleInterval is how often a drain reads the tunnel's counters while a flush is unanswered.
const sampleInterval = 500 * time.Millisecond

// A roundWatch detects the progress of a drain's round that the session cannot see, because that sees only whole
// frames. A frame that was sized for a faster link can take most of the drain, and a lost packet holds up all frames
// behind it. The watch therefore samples what the tunnel has received from the peer. A quick round takes no sample.
type roundWatch struct {
	// sendingUntil is when the slowest link would have carried the bytes that precede the flush. Until then, any packet
	// of the peer shows progress, because it may acknowledge a part of those bytes. Afterwards only data does, because
	// the kernel of a frozen peer also acknowledges.
	sendingUntil time.Duration

	dueAt     time.Duration // dueAt is the time of the next sample.
	hasSample bool
	sampledAt time.Duration
	received  tunnel.Volume
}

// newRoundWatch returns the watch of a round that begins with the given number of unacknowledged bytes.
func newRoundWatch(now time.Duration, unacknowledged int) roundWatch {
	return roundWatch{sendingUntil: now + slowestLinkTime(unacknowledged), dueAt: now + sampleInterval}
}

// sample takes the tunnel's counters. If they show progress, it returns the earliest time at which that has happened.
func (w *roundWatch) sample(now time.Duration, received tunnel.Volume) (movedAt time.Duration, hasMoved bool) {
	hasData := dataBytes(received) > dataBytes(w.received)
	mayAcknowledge := received.Bytes > w.received.Bytes && w.sampledAt < w.sendingUntil
	movedAt, hasMoved = w.sampledAt, w.hasSample && (hasData || mayAcknowledge)

	w.dueAt = now + sampleInterval
	w.hasSample = true
	w.sampledAt = now
	w.received = received
	return movedAt, hasMoved
}

// dataBytes returns the size of the packets that have carried new bytes of a lane.
func dataBytes(v tunnel.Volume) int64 {
	bytes := int64(v.Bytes)
	for _, overhead := range v.Kinds {
		bytes -= int64(overhead)
	}
	return bytes
}

// slowestLinkTime returns how long the slowest link takes for the given number of bytes.
func slowestLinkTime(bytes int) time.Duration {
	return time.Duration(bytes) * time.Second / slowestLink
}
