package peers

import (
	"time"

	"sheaf/engine/lane/advice"
	"sheaf/engine/observe"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// LinkBytes returns what the link has carried in both directions, without tunnel set-up.
func (p *Peer) LinkBytes() (n uint64) {
	for _, volume := range p.Tunnel.Usage() {
		n += volume.Bytes - min(volume.Kinds[tunnel.Handshakes], volume.Bytes)
	}
	return n
}

// AddTotals adds the peer's packet, link and set-up bytes to t, and brings its bill up to date.
func (p *Peer) AddTotals(t *status.Totals) {
	before := *t
	t.Plain += p.PlainBytes().Sum()
	for _, volume := range p.Tunnel.Usage() {
		t.Link += volume.Bytes
		t.Setup += volume.Kinds[tunnel.Handshakes]
	}
	p.ledger.Count(&p.billMeter, status.Totals{
		Plain: t.Plain - before.Plain,
		Link:  t.Link - before.Link,
		Setup: t.Setup - before.Setup,
	})
}

// Reading returns the totals from which Usage derives the recent traffic.
func (p *Peer) Reading() observe.Reading {
	r := observe.Reading{Plain: p.PlainBytes().Sum(), Link: p.LinkBytes(), Encrypted: p.Ciphertext().Bytes}
	for _, volume := range p.Tunnel.Usage() {
		r.Keepalives += volume.Kinds[tunnel.Keepalives]
	}
	return r
}

// Ciphertext describes the data that has crossed the link encrypted.
func (p *Peer) Ciphertext() advice.Ciphertext {
	return p.Lanes[tunnel.ClassMessages].Advisor.Ciphertext()
}

// PollHeard updates and returns the time at which the peer was last heard.
func (p *Peer) PollHeard(link tunnel.PeerStatus, usage tunnel.Usage) time.Time {
	var latest time.Duration
	for _, l := range p.Lanes {
		latest = max(latest, l.LastHeard())
	}
	var lastFrame time.Time
	if latest > 0 {
		lastFrame = p.Clock.Start.Add(latest)
	}
	return p.ledger.Hear(&p.billMeter, p.lastHeard.Poll(link, usage[tunnel.Received].Packets, lastFrame))
}
