package conncore

import (
	"math"
	"time"

	"sheaf/engine/split/hold"
	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/retained"
)

// This file keeps the retained messages of different connections in order, as package retained describes.
//
// Writing them to the broker in order is not enough, because a broker reads its ready sockets in any order. A message
// therefore waits until the broker has answered the earlier one, or has had a moment to read it. The wait does not grow
// with the broker's distance, which delays both messages alike.

const (
	// maxOrderWait is how long after its arrival a retained message can hold up those of other connections.
	maxOrderWait = 500 * time.Millisecond
	// readTime is how long a broker is given to read a message. The replies to a topic's ordered messages then still
	// share one window of the metered profile.
	readTime = 4 * time.Millisecond
)

// A receipt is the wait for the broker to read a connection's first bytes. The zero value stands for no wait.
type receipt struct {
	bytes   int64
	givenAt time.Duration
}

func (r receipt) isPending() bool { return r.bytes > 0 }

// A retainedOrder is a connection's part in the order of retained messages.
type retainedOrder struct {
	// arrivedAt is the argument of [Conn.Arrived] at the client's end.
	arrivedAt time.Duration

	// The other fields serve the broker's end.
	wake    func()
	finder  hold.RetainedFinder
	scanned int64 // scanned counts the stream's bytes that finder has seen.
	end     int64 // end is that of the connection's last message in the link's log, or 0.
	receipt receipt
	isHeld  bool // isHeld is set if Read has stopped at a message that must wait.
}

// joinOrder prepares a new connection. The function wake asks the driver for a step.
func (c *Conn) joinOrder(wake func()) {
	if c.side == keepalive.Client {
		c.in.flow.ListRetained(&c.link.found)
		return
	}
	c.retained.wake = wake
	c.link.retained.Wake = func(c *Conn) { c.retained.wake() }
	c.orderReceived()
}

// Arrived records when the bytes of the next Write reached the gateway. That orders the retained messages of different
// connections, whose calls of Write can overtake each other. Without it, the time of Write counts.
func (c *Conn) Arrived(at time.Duration) { c.retained.arrivedAt = at }

// orderSent passes the retained messages among the pending bytes to the stream, at the client's end.
func (c *Conn) orderSent(now time.Duration) {
	arrivedAt := c.retained.arrivedAt
	if arrivedAt == 0 {
		arrivedAt = now
	}
	written := c.stream.Written()
	for _, m := range c.link.found.Messages {
		c.stream.Retain(m.Topic, written+int64(m.Start), written+int64(m.End), arrivedAt)
	}
}

// orderReceived adds the retained messages among the stream's new bytes to the link's log, at the broker's end. It is
// called for each segment, because only the order of the segments shows that of the messages.
func (c *Conn) orderReceived() {
	r := &c.retained
	data, _ := c.stream.Peek()
	seen := r.scanned - c.host.given
	if c.side != keepalive.Broker || c.phase == aborted || seen >= int64(len(data)) {
		return
	}

	l := c.link
	now := l.Session.LastHeard()
	start := r.scanned
	r.scanned += int64(len(data)) - seen
	r.finder.Find(&l.found, l.policy(), c.stream.Key(), data[seen:])
	if len(l.found.Messages) == 0 || c.host.isSlow(now) { // No other connection should wait for a slow one.
		return
	}

	l.retained.Expire(now - maxOrderWait)
	for _, m := range l.found.Messages {
		r.end = start + int64(m.End)
		l.retained.Add(retained.Message[*Conn]{
			Conn: c, Topic: m.Topic, Start: start + int64(m.Start), End: r.end, ArrivedAt: now,
		})
	}
}

// inOrder is like [stream.Stream.Peek], but stops at a message that waits for another connection.
func (c *Conn) inOrder() []byte {
	r := &c.retained
	data, _ := c.stream.Peek()
	if r.end == 0 {
		return data
	}
	m, _ := c.link.retained.Blocked(c)
	if m == nil || m.Start-c.host.given >= int64(len(data)) {
		return data
	}
	r.isHeld = true
	return data[:max(m.Start-c.host.given, 0)]
}

// stepRetained finds out when the broker has read the messages that others wait for, and ends this connection's wait.
func (c *Conn) stepRetained(now time.Duration) {
	r := &c.retained
	if r.end == 0 && !r.receipt.isPending() && !r.isHeld {
		return
	}
	log := &c.link.retained
	log.Expire(now - maxOrderWait)
	// A receipt covers only the bytes that the broker had been given when it began, so that further bytes cannot
	// prolong the wait. The messages among those bytes get the next receipt.
	for {
		if !r.receipt.isPending() && log.IsAwaited(c, c.host.given) {
			r.receipt = receipt{bytes: c.host.given, givenAt: c.host.givenAt}
		}
		if !c.hasReceipt(now) {
			break
		}
		c.passRetained(r.receipt.bytes)
		r.receipt = receipt{}
	}
	// No receipt ends while the driver is still writing. The driver's next Read causes a step anyway.
	if r.receipt.isPending() && c.host.delivery != writing {
		c.stepBy(r.receipt.givenAt + readTime)
	}

	m, leader := log.Blocked(c)
	if m != nil {
		// The leader's connection may be stuck, and then only the expiry of its message ends the wait.
		c.stepBy(leader.ArrivedAt + maxOrderWait)
	}
	if r.isHeld && (m == nil || m.Start > c.host.given) {
		r.isHeld = false
		c.actions.WakeReader = true
	}
}

// hasReceipt reports whether a wait for the broker has just ended. A broker that has closed reads no more.
func (c *Conn) hasReceipt(now time.Duration) bool {
	r := c.retained.receipt
	hasAnswered := c.in.sentAt > r.givenAt || c.in.state != inputOpen
	return r.isPending() && c.host.delivery != writing && (hasAnswered || now >= r.givenAt+readTime)
}

// passRetained forgets the connection's retained messages in the stream's first n bytes.
func (c *Conn) passRetained(n int64) {
	r := &c.retained
	if r.end == 0 {
		return
	}
	c.link.retained.Pass(c, n)
	if n >= r.end {
		r.end = 0
	}
}

// leaveOrder lets the other connections stop waiting for this one.
func (c *Conn) leaveOrder() { c.passRetained(math.MaxInt64) }
