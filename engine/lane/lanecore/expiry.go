package lanecore

import (
	"time"

	"sheaf/engine/lane/thin"
)

const (
	// driftDivisor allows the two clocks to differ by 200 ppm, which covers two cheap crystals.
	driftDivisor = 5000
	// Stamps whose delays agree within steadyTolerance for steadyTime show that a clock has jumped, as when a virtual
	// machine was paused. The stamps that an outage has held up arrive together instead.
	steadyTolerance = 2 * tick
	steadyTime      = 5 * time.Second
	// outageAges is the shortest outage, in maximum ages. A shorter silence may be the repair of two losses.
	outageAges = 2
	// minOutage is the shortest outage on any link. A modem holds its packets for seconds
	// during a handover, and loses none.
	minOutage = 3 * time.Second
)

// isOutage reports whether a silence is too long for a link that works.
func isOutage(silence, maxAge time.Duration) bool { return silence > max(outageAges*maxAge, minOutage) }

// A peerClock converts the times in the peer's stamps to this end's clock. It takes the quickest stamp for one without
// any delay, so the ages that follow from it leave out the path's own.
type peerClock struct {
	offset   time.Duration // offset is what to add to a stamp's time.
	sampleAt time.Duration // sampleAt is when the last stamp arrived.
	// steady is the offset that all stamps since steadySince have suggested.
	steady, steadySince time.Duration
}

func newPeerClock(began time.Duration) peerClock {
	return peerClock{offset: began, sampleAt: began, steady: began, steadySince: began}
}

// read returns the latest time at which a stamp that has just arrived can have been written.
func (c *peerClock) read(now, stamped time.Duration) time.Duration {
	sample := now - stamped
	// The offset may rise only as fast as the clocks can drift, but a quicker stamp lowers it at once.
	c.offset = min(c.offset+(now-c.sampleAt)/driftDivisor, sample)
	c.sampleAt = now

	if (sample - c.steady).Abs() > steadyTolerance {
		c.steady = sample
		c.steadySince = now
	} else if now-c.steadySince >= steadyTime {
		c.offset = sample
	}

	return stamped + c.offset + tick
}

// An expiry decides which of the peer's frames are too old for their perishable packets.
//
// Age alone does not decide that. A slow link holds a burst for longer than its round trip has shown so far, and would
// deliver it without the tunnel too. A frame therefore expires only if it was also under way during an outage.
type expiry struct {
	clock peerClock
	// These describe the last stamp, if there has been one.
	isStamped         bool
	stampedAt, maxAge time.Duration

	// arrivals has the times of the datagrams that wait for an earlier frame, indexed by number.
	arrivals [thin.Window]time.Duration

	heardAt time.Duration // heardAt is when anything last arrived.
	// These are the bounds of the last silence that was long enough for an outage. The lane may only have been idle.
	silenceBegan, silenceEnded time.Duration
	// recoveredAt is when the last frame arrived that had waited through an outage.
	recoveredAt time.Duration
}

// maxAgeOr returns the peer's maximum age, or this end's until that is known. The peer's is from before an outage,
// which can inflate the round trip that this end measures.
func (x *expiry) maxAgeOr(own time.Duration) time.Duration {
	if x.isStamped {
		return x.maxAge
	}
	return own
}

// heard records that a datagram or bytes of the stream have arrived.
func (x *expiry) heard(now, ownMaxAge time.Duration) {
	if isOutage(now-x.heardAt, x.maxAgeOr(ownMaxAge)) {
		x.silenceBegan = x.heardAt
		x.silenceEnded = now
	}
	x.heardAt = now
}

func (x *expiry) stamped(now time.Duration, s stamp) {
	x.isStamped = true
	x.stampedAt = x.clock.read(now, s.at)
	x.maxAge = s.maxAge
}

// sentAt returns when a frame was sent, as far as that is known.
func (x *expiry) sentAt(now time.Duration, number uint64, isDatagram bool) time.Duration {
	switch {
	case isDatagram:
		return x.arrivals[number%thin.Window]
	case x.isStamped:
		return x.stampedAt
	}
	return now
}

// isExpired judges a frame with perishable packets.
func (x *expiry) isExpired(now, sentAt, ownMaxAge time.Duration) bool {
	maxAge := x.maxAgeOr(ownMaxAge)
	if waited := x.silenceEnded - max(x.silenceBegan, sentAt); isOutage(waited, maxAge) {
		x.recoveredAt = now
	}
	return sentAt < x.recoveredAt && now-sentAt > maxAge
}
