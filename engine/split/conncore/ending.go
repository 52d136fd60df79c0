package conncore

import (
	"time"

	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
)

// This file has the events that end a connection, or one direction of it.

// SawFIN records that the host has sent a FIN, although bytes before it may be unread.
func (c *Conn) SawFIN() { c.in.state = max(c.in.state, finSeen) }

// SawReset is like SawFIN for a reset.
func (c *Conn) SawReset() {
	c.in.state = max(c.in.state, resetSeen)
	c.host.sentReset = true
}

// CloseWrite passes on the host's end of file.
func (c *Conn) CloseWrite(now time.Duration) {
	c.endInput()
	if unfinished := c.beats.Release(); len(unfinished) > 0 {
		c.stream.Write(now, unfinished, c.link.policy().Prompt())
	}
	if c.hasGivenUp(now) {
		c.stream.Reset(now, c.link.policy().Prompt())
	} else {
		c.stream.CloseWrite(now, c.mqtt.FINDelivery())
	}
	c.host.checkBy(now + CheckInterval)
}

// hasGivenUp reports whether a client that closes has waited in vain for the answer to a CONNECT that
// the link has not carried. Its close then crosses as a reset. An earlier close may be a half-close.
func (c *Conn) hasGivenUp(now time.Duration) bool {
	isStuck := c.stream.Unacknowledged() > 0 && now-c.in.sentAt > c.link.ReplyTime()
	return c.side == keepalive.Client && c.mqtt.OnlyConnect() && isStuck
}

// endInput records that the host has closed its side. If a client does so while its confirmed messages are still held
// here, the window has probably exceeded its timeout.
func (c *Conn) endInput() {
	isHeld := c.mqtt.Local() && c.mqtt.InFlight() > 0 && c.stream.Unsent() > 0
	if c.in.state != inputEnded && c.side == keepalive.Client && isHeld && c.expectsReplies() {
		c.actions.Abandoned++
	}
	c.in.state = inputEnded
	c.in.isPaused = false
	c.actions.WakeReader = true
}

// Reset passes on the host's reset, after the bytes that have been written.
func (c *Conn) Reset(now time.Duration) {
	if c.phase != aborted {
		c.endInput()
		c.stream.Reset(now, c.link.policy().Prompt())
		c.enter(now, aborted)
	}
}

// shutDown closes both directions on the gateway's own account, after the bytes that it has. To a
// broker that looks like a client that went away without a DISCONNECT, so it publishes the will.
func (c *Conn) shutDown(now time.Duration) {
	c.stream.CloseWrite(now, c.link.policy().Prompt())
	c.enter(now, stopping)
}

// Stop ends the connection after the bytes that it has, because the gateway stops. The other host gets a reset
// if either end still has a backlog, because it could take a close as proof of delivery. A connection
// that may carry TLS is reset too, unless its host has closed it. The driver judges whether the peer has a backlog.
func (c *Conn) Stop(now time.Duration, peerHasMore bool) {
	if c.isDialling() { // A close would report that the server has accepted.
		c.stream.Refuse(now, stream.TimedOut)
		c.enter(now, aborted)
		return
	}
	c.out.isCutOff = peerHasMore
	wouldTruncate := c.mayBeTLS() && c.in.state != inputEnded
	hasClientLeft := c.mqtt.Left() || c.stream.PeerClosed()
	serverLacksBytes := c.side == keepalive.Broker &&
		c.in.state != inputEnded &&
		(c.hasUndelivered() || (hasClientLeft && !c.HostHasAll()))
	if !c.out.isCutOff && !c.in.isBlocked() && !wouldTruncate && !serverLacksBytes {
		c.shutDown(now)
		return
	}
	c.stream.ResetWrite(now, c.link.policy().Prompt())
	c.enter(now, stopping)
}

// Displace records that the client's next connection waits for this one's ports. The host is then reset as soon
// as it stops taking bytes for as long as a successor waits. Over plain TCP, the new SYN would reset it at once.
func (c *Conn) Displace() {
	if !c.isDisplaced {
		c.isDisplaced = true
		c.stall = stall{}
	}
}

// Close records that the driver has finished with the connection. What has been written is still delivered.
func (c *Conn) Close(now time.Duration) {
	c.enter(now, aborted)
	c.stream.Close(now, c.link.policy().Prompt())
	c.Meter.Close()
	c.place.leave()
}
