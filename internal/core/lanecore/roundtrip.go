package lanecore

import (
	"time"

	"sheaf/tunnel"
)

// A roundTripCap limits the round trip from which the repair of datagrams is timed.
//
// The transport's estimates move only with its own samples, and a lane that sends datagrams causes none. One stall
// of the link would therefore slow every repair for minutes. The cap follows the latest evidence instead, which is
// the transport's last sample or the time that the peer has since taken to answer a datagram.
//
// If the round trip grows beyond the cap, a datagram is repeated in vain. That gives the transport a new sample.
type roundTripCap struct {
	sample time.Duration // sample is the transport's last one, or 0.
	answer time.Duration // answer includes the peer's wait for a frame. It is 0 if there was none since the sample.

	// One datagram at a time is timed. Its frame is 0 if there is none.
	frame  uint64
	sentAt time.Duration
}

func (r *roundTripCap) pathChanged(p *tunnel.Path) {
	if p.LatestRTT != r.sample {
		r.sample, r.answer = p.LatestRTT, 0
	}
}

// asked records a datagram that the peer must answer.
func (r *roundTripCap) asked(now time.Duration, frame uint64) {
	if r.frame == 0 {
		r.frame, r.sentAt = frame, now
	}
}

// acknowledged records how many frames the peer has. The answer to a repeated datagram counts too, because the
// time since the first copy can only be too long.
func (r *roundTripCap) acknowledged(now time.Duration, frames uint64) {
	if r.frame != 0 && frames >= r.frame {
		r.frame, r.answer = 0, now-r.sentAt
	}
}

// apply returns the path with its estimates capped. The cap is wide enough to leave ordinary jitter alone.
func (r *roundTripCap) apply(p tunnel.Path) tunnel.Path {
	latest := r.sample
	if r.answer > 0 {
		latest = min(latest, r.answer)
	}
	if latest > 0 {
		p.RTT, p.RTTVar = min(p.RTT, 2*latest), min(p.RTTVar, latest)
	}
	return p
}
