package split

import (
	"time"

	"sheaf/internal/split/stream"
)

// schedule makes the connection's timer fire no later than its next deadline. A deadline that has
// moved away is noticed only then, so that traffic does not keep resetting the timer.
func (c *conn) schedule(now time.Duration) {
	at := min(c.keepaliveAt(now), c.endingAt(now))
	if c.check.at != 0 {
		at = min(at, c.check.at)
	}
	if c.order.predecessor != nil {
		at = min(at, now+pollInterval)
	}
	if c.aborted || at >= c.timerAt {
		return
	}
	c.timerAt = at
	if c.timer == nil {
		c.timer = time.AfterFunc(at-now, c.tick)
	} else {
		c.timer.Reset(at - now)
	}
}

// keepaliveAt returns when the MQTT keepalive needs attention.
func (c *conn) keepaliveAt(now time.Duration) time.Duration {
	if c.ending.resetAt != 0 {
		return stream.Never
	}
	return c.mqtt.Deadline(c.isPeerAlive(now))
}

func (c *conn) tick() {
	now := c.lock()
	c.timerAt = stream.Never
	if !c.aborted && c.ending.resetAt == 0 {
		c.tickKeepalive(now)
	}
	var host hostConn
	switch {
	case c.aborted:
	case c.isHostGone(now):
		host = c.host
		c.reset(now)
	case c.isResetDue(now):
		host = c.host
		c.abort()
	}
	c.awaitsPredecessor(now)
	signal(c.readable)
	signal(c.writable)
	c.unlock()
	if host != nil {
		host.Reset() // The relay may be waiting for the host in both directions.
	}
}

func (c *conn) tickKeepalive(now time.Duration) {
	p := c.peer
	if c.blocked {
		c.mqtt.Excuse(now)
	}
	c.mqtt.PeerHeard(p.session.LastHeard())
	if c.mqtt.Tick(now, c.isPeerAlive(now)) {
		p.counts.Expired++
		c.ending.expired = true
		c.shutDown(now)
		return
	}
	c.sendHint(now)
}

// A stall measures how long a counter has not changed. Its zero value starts with the first reading.
type stall struct {
	count int64
	since time.Duration
}

// lasted takes a reading, and returns how long the counter has had that value.
func (s *stall) lasted(now time.Duration, count int64) time.Duration {
	if s.since == 0 || count != s.count {
		s.count, s.since = count, now
	}
	return now - s.since
}
