package split

import (
	"time"

	"sheaf/internal/split/stream"
)

// A reset must not overtake the bytes before it, because the gateways have acknowledged those to
// their sender. In either direction, it therefore waits for them as long as they move.

const (
	// resetLinger is the least time between a host's last bytes and its reset. Some TCP stacks discard
	// unread bytes on a reset, and a window can bring the two closer together than they were sent.
	resetLinger = 250 * time.Millisecond
	// resetPatience is how long the bytes before a reset may fail to move. A slow reader opens its
	// receive window in large steps.
	resetPatience = 2 * time.Minute
	// endingPoll paces the checks whether they have arrived.
	endingPoll = 50 * time.Millisecond
)

// An ending is the state of a connection that is going to be reset.
type ending struct {
	resetAt    time.Duration // resetAt is when the stream was reset or shut down, or 0.
	hostBroken bool          // hostBroken is set once a write to the host has failed.
	expired    bool          // expired is set if the host has been silent for too long.
	stall      stall
}

// beginReset makes the timer reset the host's connection once the host has all that is due to it.
func (c *conn) beginReset(now time.Duration) {
	if c.ending.resetAt == 0 {
		c.ending.resetAt = max(now, 1)
	}
	c.schedule(now)
}

// lingerEnd returns the earliest time for the host's reset. After a shutdown, the host gets a moment
// to close its side instead.
func (c *conn) lingerEnd() time.Duration {
	switch {
	case c.stopping:
		return max(c.ending.resetAt, c.deliveredAt) + resetLinger
	case c.deliveredAt == 0:
		return c.ending.resetAt
	}
	return c.deliveredAt + resetLinger
}

// endingAt returns when isResetDue must be asked next.
func (c *conn) endingAt(now time.Duration) time.Duration {
	e := &c.ending
	switch {
	case e.resetAt != 0 && (now < c.lingerEnd() || e.stall.since == 0):
		return c.lingerEnd()
	case e.resetAt != 0, e.hostBroken:
		return now + endingPoll
	}
	return stream.Never
}

// isResetDue reports whether the connection has ended, and has nothing left to wait for.
func (c *conn) isResetDue(now time.Duration) bool {
	e := &c.ending
	if e.resetAt == 0 && !e.hostBroken {
		return false
	}
	if e.resetAt == 0 && c.stream.Unacknowledged() > 0 {
		e.stall = stall{} // The link is slow or down, which is not the fault of the other host.
	}
	if e.stall.lasted(now, c.progress()) >= resetPatience {
		return true
	}
	return e.resetAt != 0 && now >= c.lingerEnd() && (e.hostBroken || e.expired || c.hostHasAll())
}

// hostHasAll reports whether the host has acknowledged all bytes that have arrived for it.
func (c *conn) hostHasAll() bool {
	return !c.hasUndelivered() && !c.delivering && c.hostBacklog() == 0
}

// progress returns a number that grows while the host or the stream takes bytes.
func (c *conn) progress() int64 {
	return c.delivered - int64(c.hostBacklog()) + c.stream.Written()
}

// awaitHostEOF is called when a write to the host has failed. The relay is going to reset the
// connection, so it is held up until it has read the bytes that the host sent before.
func (c *conn) awaitHostEOF() {
	c.lock()
	defer c.unlock()
	c.ending.hostBroken = true
	for !c.hostEOF && !c.aborted {
		c.unlock()
		<-c.readable
		c.lock()
	}
}
