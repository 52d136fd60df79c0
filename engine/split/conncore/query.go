package conncore

import (
	"cmp"
	"time"

	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
)

// This file has the questions about a connection's state. They change nothing.

// slowWrite is how long the driver must have waited for a host before that counts as a backlog.
const slowWrite = 100 * time.Millisecond

// Compare orders connections by when their clients' end opened them. The codec does not keep that order
// within a frame.
func (c *Conn) Compare(other *Conn) int {
	return cmp.Or(cmp.Compare(c.side, other.side), c.stream.Compare(other.stream))
}

// IsRelaying reports whether the connection has been neither reset nor shut down.
func (c *Conn) IsRelaying() bool { return c.phase == relaying }

// IsAborted reports whether Read and Write fail.
func (c *Conn) IsAborted() bool { return c.phase == aborted }

// isEnding reports whether a reset in either direction waits for the bytes before it.
func (c *Conn) isEnding() bool {
	return c.phase != aborted && (c.phase != relaying || c.out.state == outputBroken || c.isDisplaced)
}

// AwaitsConnack reports whether an MQTT client has sent its CONNECT and nothing else.
func (c *Conn) AwaitsConnack() bool { return c.mqtt.OnlyConnect() }

// isDialling reports whether the server at this end has yet to accept the connection.
func (c *Conn) isDialling() bool {
	return c.side == keepalive.Broker && c.stream.Outcome() == stream.Pending
}

// awaitsTurn reports whether the server's first bytes wait for the dial or for an earlier connection.
func (c *Conn) awaitsTurn() bool {
	return c.isDialling() || (c.side == keepalive.Broker && c.place.Waits())
}

func (c *Conn) hasClientClosed() bool {
	if c.side == keepalive.Client {
		return c.in.state != inputOpen
	}
	return c.stream.PeerClosed() && c.phase != aborted
}

// isComplete reports whether the host is due the peer's FIN, after the bytes before it.
func (c *Conn) isComplete() bool { return c.stream.Complete() && c.out.peer != peerStopping }

// mayBeTLS reports whether the stream may carry the hosts' TLS, to which the gateway cannot add a close_notify.
// TLS takes a FIN without one for an attack (RFC 8446 section 6.1), and some clients then never connect again.
func (c *Conn) mayBeTLS() bool {
	start := c.opening
	undelivered, _ := c.stream.Peek()
	start.follow(c.side.Other(), undelivered)
	return !c.mqtt.IsMQTT() && start.mayBeTLS()
}

// MaySleep reports whether the host is an MQTT client that may be silent for as long as its own
// keepalive allows. The interval is 0 if TLS hides it.
func (c *Conn) MaySleep() (interval time.Duration, ok bool) {
	isHidden := !c.mqtt.IsMQTT() && c.link.policy().IsMQTTPort(c.stream.Key().Remote.Port())
	return c.mqtt.Interval(), c.side == keepalive.Client && (c.mqtt.Interval() > 0 || isHidden)
}

// clientPings reports whether the client at this end seems to have a keepalive in its own protocol.
func (c *Conn) clientPings() bool {
	_, hasMQTTKeepalive := c.MaySleep()
	return hasMQTTKeepalive || c.beats.HostBeats() || c.hidden.HasSeenKeepalive(keepalive.Client)
}

// AwaitsHost reports whether the driver must take a step as soon as the host has acknowledged all
// bytes, or its connection has ended.
func (c *Conn) AwaitsHost() bool {
	isClosing := c.phase != relaying || c.stream.Err() != nil || c.link.Drains > 0 || c.isDisplaced
	awaitsACK := isClosing || (c.side == keepalive.Broker && c.place.IsAwaited())
	awaitsEnd := c.host.sentReset && c.in.state == inputEnded
	return c.phase != aborted && (awaitsACK || awaitsEnd)
}

// NeedsHostState reports whether the next step needs a new reading of the host's connection.
func (c *Conn) NeedsHostState(now time.Duration) bool { return c.AwaitsHost() || now >= c.host.checkAt }

// hasUndelivered reports whether bytes from the peer wait for the host.
func (c *Conn) hasUndelivered() bool {
	b, _ := c.stream.Peek()
	return c.out.state != outputEnded && len(b) > 0
}

// HostHasAll reports whether the host is known to have acknowledged all bytes that have arrived for it.
func (c *Conn) HostHasAll() bool { return !c.hasUndelivered() && c.host.delivery == acknowledged }

// HoldsBytes reports whether bytes wait for Read, or for room in the stream.
func (c *Conn) HoldsBytes() bool { return c.hasUndelivered() || c.in.isBlocked() }

// Unacknowledged returns how many of the host's bytes the peer is not known to have, even if they wait for the stream.
func (c *Conn) Unacknowledged() int { return len(c.in.pending) + c.stream.Unacknowledged() }

// PeerHasMore is [stream.Stream.PeerHasMore].
func (c *Conn) PeerHasMore(backlogTimeout time.Duration) bool {
	return c.stream.PeerHasMore(backlogTimeout)
}

// Backlog reports whether bytes have piled up in front of the host, and in front of the stream.
func (c *Conn) Backlog(now time.Duration) (atHost, atStream bool) {
	delaysEnd := c.phase >= stopping && now >= c.lingerEnd() && c.host.Unacknowledged > 0
	isHeldBack := c.phase != aborted && c.hasUndelivered() && c.awaitsTurn()
	return c.host.isSlow(now) || delaysEnd || isHeldBack, c.in.isBlocked()
}

// Progress returns a number that changes while the host or the stream takes bytes.
func (c *Conn) Progress() int64 {
	if c.out.state == outputBroken { // The driver drops what it reads.
		return c.stream.Written()
	}
	return c.host.given - int64(c.host.Unacknowledged) + c.stream.Written()
}
