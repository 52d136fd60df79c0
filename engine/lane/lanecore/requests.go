package lanecore

import (
	"time"

	"sheaf/engine/lane/thin"
)

// A frame asks for a report in any case once the frames before it have gone unacknowledged for this
// many frames or bytes, or for this long. The limits on frames and bytes are about those for thin
// datagrams. All three bound how long a stalled peer stays unnoticed.
const (
	maxUnaskedFrames = 32
	maxUnaskedBytes  = 6 << 10
	maxUnaskedAge    = 10 * time.Minute
)

// requests tracks which frames on a reliable stream ask for a report. The transport repairs losses
// there, and a report costs two packets with its ACK, so most replies and one-way messages do not.
type requests struct {
	// These fields describe our frames with packets that have neither asked nor been acknowledged.
	frames, bytes int
	since         time.Duration
	last          uint64

	peerAsks bool // peerAsks is set if the peer's next frame asks.
}

// sent records a frame, and reports whether it asks.
func (r *requests) sent(now time.Duration, f outgoing) (asks bool) {
	if f.packets == 0 {
		return false
	}

	if r.frames == 0 {
		r.since = now
	}
	r.frames++
	r.bytes += len(f.data)
	r.last = f.number

	overdue := r.frames >= maxUnaskedFrames || r.bytes >= maxUnaskedBytes || now-r.since >= maxUnaskedAge
	asks = overdue || f.request == thin.Ask
	if asks {
		r.frames = 0
		r.bytes = 0
	}
	return asks
}

// received records a frame of the peer, which acknowledges so many of ours. It reports whether that
// frame asks.
func (r *requests) received(acked uint64) (asks bool) {
	if acked >= r.last {
		r.frames = 0
		r.bytes = 0
	}

	asks = r.peerAsks
	r.peerAsks = false
	return asks
}
