package lanecore

import (
	"time"

	"sheaf/tunnel"
)

// A roundTripCap limits the transport's round trip by what the lane has seen since.
//
// The transport's estimates move only with its own samples, and a lane that sends datagrams causes none. One stall
// of the link would therefore slow every repair for minutes. The cap follows the last two measurements instead.
// Each is a sample of the transport, or the time that the peer took to answer a datagram.
//
// If the round trip grows beyond the cap, datagrams go on the stream in vain. That gives the transport a new sample.
type roundTripCap struct {
	sample           time.Duration // sample is the transport's last one, or 0.
	latest, previous time.Duration // These are the last two measurements, or 0.

	// One datagram at a time is timed. Its frame is 0 if there is none.
	frame  uint64
	sentAt time.Duration
}

func (r *roundTripCap) measured(d time.Duration) {
	r.previous = r.latest
	r.latest = d
}

func (r *roundTripCap) pathChanged(p *tunnel.Path) {
	if p.LatestRTT != r.sample {
		r.sample = p.LatestRTT
		r.measured(r.sample)
	}
}

// asked records a datagram that the peer must answer.
func (r *roundTripCap) asked(now time.Duration, frame uint64) {
	if r.frame == 0 {
		r.frame = frame
		r.sentAt = now
	}
}

// lost ends the timing, because the answer would include a repair (RFC 6298 section 3).
func (r *roundTripCap) lost() { r.frame = 0 }

// acknowledged records how many frames the peer has. The time of an answer includes the peer's wait for a
// frame, so it can only be too long.
func (r *roundTripCap) acknowledged(now time.Duration, frames uint64) {
	if r.frame != 0 && frames >= r.frame {
		r.frame = 0
		r.measured(now - r.sentAt)
	}
}

// apply returns the path with its estimates capped. The longer of the two measurements limits them
// to what a first sample would give (RFC 9002 section 5.3). That one may be left over from a stall,
// so twice the shortest is a limit too.
func (r *roundTripCap) apply(p tunnel.Path) tunnel.Path {
	if r.sample == 0 {
		return p
	}

	limit := min(max(r.latest, r.previous), 2*min(r.sample, r.latest))
	p.RTT = min(p.RTT, limit)
	p.RTTVar = min(p.RTTVar, limit/2)
	return p
}
