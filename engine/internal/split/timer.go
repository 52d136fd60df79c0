package split

import (
	"time"

	"sheaf/internal/split/stream"
)

// schedule makes the connection's timer fire no later than its next deadline. A deadline that has
// moved away is noticed only then, so that traffic does not keep resetting the timer.
func (c *conn) schedule(now time.Duration) {
	at := min(c.keepaliveAt(now), c.endingAt(now))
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
	at := c.mqtt.Deadline(c.isPeerAlive(now))
	if bytes, since := c.mqtt.Unanswered(); bytes > 0 && now < since+deadHostTime {
		at = min(at, since+deadHostTime)
	}
	return at
}

func (c *conn) tick() {
	now := c.lock()
	c.timerAt = stream.Never
	if !c.aborted && c.ending.resetAt == 0 {
		c.tickKeepalive(now)
	}
	var host hostConn
	if !c.aborted && c.isResetDue(now) {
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
	if c.mqtt.Tick(now, c.isPeerAlive(now)) || c.isBrokerHostDead(now) {
		p.counts.Expired++
		c.ending.expired = true
		c.shutDown(now)
		return
	}
	c.sendHint(now)
}

// isBrokerHostDead reports whether this gateway's pings have not even been acknowledged by TCP. They
// suspend the TCP keepalive, which would otherwise have ended the connection by now.
func (c *conn) isBrokerHostDead(now time.Duration) bool {
	bytes, since := c.mqtt.Unanswered()
	return bytes > 0 && now >= since+deadHostTime && c.hostBacklog() == bytes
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
