package peers

import (
	"net/netip"
	"time"

	"sheaf/engine/internal/monitor"
	"sheaf/internal/estimate"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// This file feeds the estimate of the peer's bytes without sheaf, and divides them among the clients.
// All packets are borrowed for the call.

// CountSent counts a packet or a segment of split mode that a lane has taken.
func (p *Peer) CountSent(now time.Duration, packet []byte) {
	var h ip.Header
	_ = h.Parse(packet) // Only the addresses have to be valid.
	n := p.carried.Add(now, tunnel.Sent, &h, packet)
	client := monitor.ClientOf(&h, h.Src())
	if client == h.Dst() {
		client = p.PrefixMap.Load().Local(client)
	}
	if !client.IsUnspecified() { // A heartbeat belongs to no client.
		p.Devices.Count(client, tunnel.Sent, n)
	}
}

// CountReceived counts a packet or a segment that is delivered.
func (p *Peer) CountReceived(now time.Duration, h *ip.Header, packet []byte) {
	p.Devices.Count(monitor.ClientOf(h, h.Dst()), tunnel.Received, p.carried.Add(now, tunnel.Received, h, packet))
}

// CountRefused counts packets that have crossed the link in vain. Their addresses are not listed as clients.
func (p *Peer) CountRefused(now time.Duration, packets ...[]byte) {
	var h ip.Header
	for _, packet := range packets {
		_ = h.Parse(packet) // The counter takes any packet.
		p.carried.Add(now, tunnel.Received, &h, packet)
	}
}

// CountAvoided adds the bytes that split mode has kept off the link to a client's. The peer's total has
// them from split mode itself.
func (p *Peer) CountAvoided(client netip.Addr, v estimate.Volume) { p.Devices.AddBytes(client, v) }

// plainBytes returns what the peer's traffic would have cost without sheaf. Status, the page, the metrics
// and the bills all take that from here.
func (p *Peer) plainBytes() estimate.Volume {
	v, split := p.carried.Bytes(), p.Split.Counters()
	v.Add(estimate.Volume{tunnel.Sent: split.AvoidedSent, tunnel.Received: split.AvoidedReceived})
	return v
}
