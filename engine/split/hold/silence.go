package hold

import (
	"time"

	"sheaf/engine/split/stream"
)

const (
	// intervalShare is the inverse of the share of a host's keepalive interval by which its bytes may be late.
	intervalShare = 4
	// maxHeartbeatWait is the longest that a heartbeat waits.
	maxHeartbeatWait = 4 * time.Second
	// maxPingWait minus two round trips is the longest that a ping waits. The AWS Common Runtime allows 3 s for
	// the answer. coreMQTT allows 5 s, which leaves time to repair a loss.
	maxPingWait = 2750 * time.Millisecond
	// repairTime plus repairRoundTrips round trips is the part of a timeout that is reserved for repairing losses.
	repairTime       = 2 * time.Second
	repairRoundTrips = 4
	// lossesInARow is how many frames may be lost in a row without a timeout, if only the next one reveals each loss.
	lossesInARow = 2
	// minReveal is the shortest time for that. Probes after a shorter one would cost more than they save.
	minReveal = time.Second
)

// A silence measures how long the other host has heard nothing from a flow. It limits the flow's waits, so that
// the other host does not take the connection for dead.
type silence struct {
	handshake Handshake
	since     time.Duration // since is when the flow's bytes last left in a frame.
	isHolding bool          // isHolding is set from a write until its bytes are known to have left.
	beatAt    time.Duration // beatAt is the time of the host's last keepalive, or else of its login.
}

// wrote takes the host's next bytes, which are borrowed for the call.
func (s *silence) wrote(b []byte) {
	s.handshake.Sent(b)
	s.isHolding = true
}

// sent records that all bytes so far had left by the given time, which may be Never. Only the first such time
// counts, because later segments of the stream carry nothing for the other host.
func (s *silence) sent(at time.Duration) {
	if s.isHolding && at != stream.Never {
		s.since = at
		s.isHolding = false
	}
}

// beat records a keepalive, and returns the share of the observed interval for which it may wait.
func (s *silence) beat(now time.Duration) time.Duration {
	interval := now - s.beatAt
	s.beatAt = now
	if negotiated := s.handshake.Limit().Interval; negotiated > 0 {
		interval = min(interval, negotiated)
	}
	return interval / intervalShare
}

// maxWait returns how long any of the flow's bytes may wait. It can be negative or Never.
func (s *silence) maxWait(now, roundTrip time.Duration) time.Duration {
	limit := s.handshake.Limit()
	lasted := now - s.since
	if s.handshake.isCut {
		return 0
	}
	if limit.Timeout == 0 {
		return stream.Never
	}
	usual := max(limit.Interval-lasted, limit.Interval/intervalShare)
	return min(usual, s.margin(now, roundTrip))
}

// maxReveal returns the [stream.Delivery.MaxReveal] of bytes that leave at the given time. It reports false if the
// other host may time out unless their loss is repaired at once.
func (s *silence) maxReveal(at, roundTrip time.Duration) (reveal time.Duration, ok bool) {
	if s.handshake.Limit().Timeout == 0 {
		return 0, s.handshake.IsRead()
	}
	reveal = s.margin(at, roundTrip) / lossesInARow
	return reveal, reveal >= minReveal
}

// margin returns how much later than the given time the flow's bytes could leave, with time to repair a loss.
func (s *silence) margin(at, roundTrip time.Duration) time.Duration {
	return s.handshake.Limit().Timeout - (at - s.since) - repairTime - repairRoundTrips*roundTrip
}
