package split

import (
	"crypto/tls"

	"sheaf/engine/split/beat"
	"sheaf/engine/split/estimate"
	"sheaf/engine/split/keepalive"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// This file passes on what package estimate has counted. The callers hold the peer's lock.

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

// counters returns the counts with the current estimate.
func (p *Peer) counters() status.SplitCounters {
	counts := p.counts
	avoided := p.link.Tally.Bytes()
	counts.AvoidedSent, counts.AvoidedReceived = avoided[tunnel.Sent], avoided[tunnel.Received]
	counts.PingsAnswered = p.link.Counts.PingsAnswered
	counts.PingsSent = p.link.Counts.PingsSent
	counts.PingsAssumed = p.link.Counts.PingsAssumed
	counts.Expired = p.link.Counts.Expired

	crossed := &p.link.Counts.Crossed
	counts.CrossedTLS = crossed[beat.TLS]
	counts.CrossedCompression = crossed[beat.Compression]
	counts.CrossedPayload = crossed[beat.Payload]
	counts.CrossedRare = crossed[beat.Rare]
	counts.CrossedReceiver = crossed[beat.Receiver]
	counts.CrossedMessages = crossed[beat.Messages]
	counts.CrossedOther = crossed[beat.Other]
	counts.CrossedFirst = crossed[beat.First]
	return counts
}
