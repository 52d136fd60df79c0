package split

import (
	"crypto/tls"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/core/estimate"
	"sheaf/internal/core/split/keepalive"
	"sheaf/internal/core/split/stream"
	"sheaf/tunnel"
)

// This file passes on what package estimate has counted, and exchanges its statements with the peer.
// The callers hold the peer's lock.

// statementVersion is the first wire version with statements (SPEC.md 16.6).
const statementVersion = 8

// Handshaken is called by [netstack.Stack.ServeTLS] after the client's TLS handshake. It takes the lock.
func (c *conn) Handshaken(fromClient, toClient int, state *tls.ConnectionState) {
	now := c.lock()
	defer c.unlock()
	c.sendClientTLS(now, state)
	c.core.Meter.Terminated(estimate.Handshake{
		FromClient: fromClient, ToClient: toClient, TLS13: state.Version >= tls.VersionTLS13, Resumed: state.DidResume,
	})
}

// chargeClient passes the bytes that the meter has counted since the last call to OnAvoided, with the client's address.
func (c *conn) chargeClient() {
	v := c.core.Meter.Take()
	if v.Sum() == 0 || c.peer.cfg.OnAvoided == nil {
		return
	}
	client := c.stream.Key().Local
	if c.side == keepalive.Broker {
		client = c.peer.remoteOf(c.stream.Key())
	}
	c.peer.cfg.OnAvoided(client.Addr(), v)
}

// appendStatement appends a segment with this end's statement, if one is due.
// A statement is only added to a frame that already has another segment, so it never costs a datagram.
func (p *Peer) appendStatement(dst []byte, frame uint64) []byte {
	if frame != p.frame || p.version < statementVersion {
		return dst
	}
	s, due := p.link.Tally.Statement()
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
	p.link.Tally.Receive(now, s)
	return true
}

// counters returns the counts with the current estimate.
func (p *Peer) counters() status.SplitCounters {
	counts, avoided := p.counts, p.link.Tally.Bytes()
	counts.AvoidedSent, counts.AvoidedReceived = avoided[tunnel.Sent], avoided[tunnel.Received]
	counts.PingsAnswered, counts.PingsSent = p.link.Counts.PingsAnswered, p.link.Counts.PingsSent
	counts.Expired = p.link.Counts.Expired
	return counts
}
