package split

import (
	"crypto/tls"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/estimate"
	"sheaf/internal/split/keepalive"
	"sheaf/internal/split/stream"
	"sheaf/tunnel"
)

// This file reports what the hosts do to package estimate, and exchanges its statements with the peer.
// The callers hold the peer's lock.

// statementVersion is the first wire version with statements (SPEC.md 16.6).
const statementVersion = 8

// openMeter counts the TCP handshake of a new connection.
func (c *conn) openMeter() {
	client := tunnel.Sent
	if c.side == keepalive.Broker {
		client = tunnel.Received
	}
	c.meter = c.peer.tally.Open(c.peer.now(), client, c.stream.Key().Local.Addr().Is6())
}

// Handshaken is called by [netstack.Stack.ServeTLS] after the client's TLS handshake. It takes the lock.
func (c *conn) Handshaken(fromClient, toClient int, state *tls.ConnectionState) {
	c.lock()
	defer c.unlock()
	c.meter.Terminated(estimate.Handshake{
		FromClient: fromClient, ToClient: toClient, TLS13: state.Version >= tls.VersionTLS13, Resumed: state.DidResume,
	})
}

// countWrite counts bytes of the host that are about to enter the stream. inFlight is the number of
// its unacknowledged MQTT messages before them.
func (c *conn) countWrite(now time.Duration, bytes int, kind stream.Kind, inFlight int) {
	c.assumePings(now)
	c.meter.Sent(now, estimate.Write{
		Len:     bytes,
		Joined:  c.stream.Unsent() > 0,
		Request: c.mqtt.InFlight() > inFlight,
		Reply:   kind == stream.Reply && c.mqtt.Local(),
	})
}

// countRead counts bytes from the stream that the host has been given.
func (c *conn) countRead(now time.Duration, bytes int) {
	c.assumePings(now)
	c.meter.Received(now, bytes)
}

// countPing counts an answer to the client's ping, or a ping in its place.
func (c *conn) countPing(now time.Duration) {
	c.assumePings(now)
	if c.side == keepalive.Client {
		c.peer.counts.PingsAnswered++
		c.meter.Pinged()
	} else {
		c.peer.counts.PingsSent++
	}
}

// assumePings brings the guess about the client's pings up to date, once they stay off the link.
func (c *conn) assumePings(now time.Duration) {
	if c.standing.Local {
		c.meter.AssumePings(now, c.mqtt.Interval())
	}
}

// chargeClient reports what the meter has counted since the last call.
func (c *conn) chargeClient() {
	v := c.meter.Take()
	if v.Sum() == 0 || c.peer.cfg.OnAvoided == nil {
		return
	}
	client := c.stream.Key().Local
	if c.side == keepalive.Broker {
		client = c.peer.remoteOf(c.stream.Key())
	}
	c.peer.cfg.OnAvoided(client.Addr(), v)
}

// appendStatement appends a segment with this end's statement, if one is due. It rides only on a frame
// that has taken another segment, so it never costs a datagram.
func (p *Peer) appendStatement(dst []byte, frame uint64) []byte {
	if frame != p.frame || p.version < statementVersion {
		return dst
	}
	s, due := p.tally.Statement()
	if !due {
		return dst
	}
	return stream.AppendStatement(dst, s)
}

// takeStatement reports whether a segment is the peer's statement, and applies it if so.
func (p *Peer) takeStatement(now time.Duration, g *stream.Segment) bool {
	s, ok := g.Statement()
	if !ok || p.version < statementVersion {
		return false
	}
	p.tally.Receive(now, s)
	return true
}

// counters returns the counts with the current estimate.
func (p *Peer) counters() status.SplitCounters {
	counts, avoided := p.counts, p.tally.Bytes()
	counts.AvoidedSent, counts.AvoidedReceived = avoided[tunnel.Sent], avoided[tunnel.Received]
	return counts
}
