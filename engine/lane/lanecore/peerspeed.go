package lanecore

import (
	"math"
	"time"

	"sheaf/tunnel"
)

const (
	// maxSlowdown is the largest factor by which a peer is assumed to be slower than this end.
	maxSlowdown = 128
	// slowdownHalfLife lets a lane forget a slowdown, because the peer may only have been busy.
	slowdownHalfLife = 10 * time.Minute
)

// A peerSpeed estimates how much slower the peer's CPU is than this end's. The body model takes about as many steps
// to decode a frame as to encode it, so a hub can give a router far more work than that has time for.
//
// It times each train, which is a run of frames with large messages that the peer has not caught up with. A late
// acknowledgement alone proves nothing, because the peer may have had nothing to send. The peer counts as slow only
// if it reports that it is still decoding a train that has long since arrived.
type peerSpeed struct {
	slowdown   float64 // slowdown is the estimate at measuredAt. Less than 1 counts as 1.
	measuredAt time.Duration
	acked      uint64 // acked is how many frames the peer has decoded.

	// These fields describe the latest train.
	frame       uint64        // frame is the number of its last frame.
	first, last time.Duration // These are the times at which its first and last frame were ready.
	work        time.Duration // work is its CPU time at this end.
	size        int           // size is that of its last frame.

	// arrived is the last frame of a train that the transport has delivered, which is known since arrivedAt.
	arrived   uint64
	arrivedAt time.Duration
}

// hasCaughtUp reports whether the peer has decoded the latest train.
func (p *peerSpeed) hasCaughtUp() bool { return p.acked >= p.frame }

// sent adds a frame to the train.
func (p *peerSpeed) sent(now time.Duration, frame uint64, size int, took time.Duration) {
	if p.hasCaughtUp() {
		p.first = now
		p.work = 0
	}

	p.frame = frame
	p.size = size
	p.last = now
	p.work += took
}

// observe notes when the whole train has crossed the link. A slow link must not be taken for a slow peer, because
// the model is worth most there.
func (p *peerSpeed) observe(now time.Duration, path tunnel.Path) {
	hasCrossed := now-p.last > path.RTT && path.InFlight < p.size && !path.Policed
	if hasCrossed && p.arrived != p.frame {
		p.arrived = p.frame
		p.arrivedAt = now
	}
}

// acknowledged records how many frames the peer had decoded when it wrote a frame that has just arrived.
func (p *peerSpeed) acknowledged(now time.Duration, frames uint64, minRTT time.Duration) {
	isProgress := frames > p.acked && !p.hasCaughtUp() // A lost frame shows as a lack of progress.
	p.acked = frames
	if !isProgress || p.work == 0 {
		return
	}

	ratio := float64(now-p.first-minRTT) / float64(p.work)
	isBehind := frames < p.arrived && now-p.arrivedAt > peerMargin
	switch estimate := p.estimate(now); {
	case p.hasCaughtUp(): // The acknowledgement may have waited for a frame, so the ratio is only an upper bound.
		p.slowdown = min(estimate, ratio)
		p.measuredAt = now
	case isBehind:
		p.slowdown = min(max(estimate, ratio), maxSlowdown)
		p.measuredAt = now
	}
}

func (p *peerSpeed) estimate(now time.Duration) float64 {
	if p.slowdown <= 1 {
		return 1
	}
	return max(p.slowdown*math.Exp2(-float64(now-p.measuredAt)/float64(slowdownHalfLife)), 1)
}

// scale returns how long the slower end takes for what takes this end d.
func (p *peerSpeed) scale(now, d time.Duration) time.Duration {
	return time.Duration(float64(d) * p.estimate(now))
}
