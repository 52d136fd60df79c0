package split

import (
	"time"

	"sheaf/internal/split/keepalive"
	"sheaf/internal/split/stream"
)

// schedule makes the connection's timer fire no later than its next deadline. A deadline that has
// moved away is noticed only then, so that traffic does not keep resetting the timer.
func (c *conn) schedule(now time.Duration) {
	at := min(c.keepaliveAt(now), c.abortAt())
	if c.predecessor != nil {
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
	if c.resetAt != 0 {
		return stream.Never
	}
	return c.mqtt.Deadline(c.peer.alive(now))
}

// abortAt returns when the host's connection is reset because the stream has ended.
func (c *conn) abortAt() time.Duration {
	switch {
	case c.resetAt == 0:
		return stream.Never
	case c.hasUndelivered():
		return c.resetAt + resetTimeout
	case c.stopping:
		return max(c.resetAt, c.deliveredAt) + resetLinger
	case c.deliveredAt == 0:
		return c.resetAt
	}
	return c.deliveredAt + resetLinger
}

func (c *conn) tick() {
	now := c.lock()
	c.timerAt = stream.Never
	if c.blocked {
		c.mqtt.Excuse(now)
	}
	if now >= c.keepaliveAt(now) && !c.aborted && c.mqtt.Tick(now, c.peer.alive(now)) {
		c.peer.counts.Expired++
		c.shutDown(now)
	}
	host := c.host
	if now >= c.abortAt() {
		c.abort()
	} else {
		host = nil
	}
	c.awaitsPredecessor(now)
	signal(c.readable)
	signal(c.writable)
	c.unlock()
	if host != nil {
		host.Reset() // The relay may be waiting for the host in both directions.
	}
}

// identify registers an MQTT client once its CONNECT is complete, and finds its previous connection.
func (c *conn) identify(now time.Duration) {
	id, p := c.mqtt.ClientID(), c.peer
	if id == "" || c.client.id != "" {
		return
	}
	c.client = (clientKey{c.stream.Key().Remote, id})
	if c.side == keepalive.Broker {
		c.client.broker = c.stream.Key().Local
	}
	c.predecessor, c.deadline = p.clients[c.client], now+predecessorTimeout
	p.clients[c.client] = c
	if c.side == keepalive.Client && c.awaitsPredecessor(now) {
		p.session.Flush(now)
	}
}

// awaitsPredecessor reports whether the CONNECT must wait. The broker has to see the data and the
// close of a client's previous connection first. Otherwise it would take the session over, drop
// those messages, and publish a will that a DISCONNECT had cancelled.
func (c *conn) awaitsPredecessor(now time.Duration) bool {
	if old := c.predecessor; old != nil && (now >= c.deadline || old.settled()) {
		c.predecessor = nil
	}
	return c.predecessor != nil
}

// settled reports whether the client's next CONNECT can no longer overtake anything of this connection.
func (c *conn) settled() bool {
	if c.side == keepalive.Client {
		return !c.blocked && c.stream.Unsent() <= stream.MaxSegment // One turn sends the rest.
	}
	return c.aborted || c.hostEOF || c.mqtt.Local() && !c.stream.PeerClosed() && !c.hasUndelivered()
}
