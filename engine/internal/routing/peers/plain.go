package peers

import (
	"net/netip"
	"sync"
	"time"

	"sheaf/engine/internal/observe/monitor"
	"sheaf/internal/core/estimate"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// This file feeds the estimate of the peer's bytes without sheaf, and divides them among the clients.
// All packets are borrowed for the call.

// A sharedCounter is an [estimate.Counter] for the readers and writers of both lanes.
type sharedCounter struct {
	mu      sync.Mutex
	counter estimate.Counter
}

func (c *sharedCounter) add(now time.Duration, d tunnel.Direction, h *ip.Header, remote netip.Addr) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.counter.Add(now, d, h, remote)
}

func (c *sharedCounter) bytes() estimate.Volume {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.counter.Bytes()
}

// CountSent counts a packet or a segment of split mode that a lane has taken.
func (p *Peer) CountSent(now time.Duration, packet []byte) {
	var h ip.Header
	_ = h.Parse(packet) // Only the addresses have to be valid.
	remote := p.PrefixMap.Load().Local(h.Dst())
	n := p.carried.add(now, tunnel.Sent, &h, remote)
	client := monitor.ClientOf(&h, h.Src())
	server := monitor.ServerOf(&h, client)
	if client == h.Dst() {
		client = remote
	} else {
		server = netip.AddrPortFrom(remote, server.Port())
	}
	if !client.IsUnspecified() { // A heartbeat belongs to no client.
		p.Devices.Count(client, tunnel.Sent, n)
		p.usage.Count(now, server)
	}
}

// CountReceived counts a packet or a segment that is delivered, after its translation.
func (p *Peer) CountReceived(now time.Duration, h *ip.Header) {
	client := monitor.ClientOf(h, h.Dst())
	p.usage.Count(now, monitor.ServerOf(h, client))
	p.Devices.Count(client, tunnel.Received, p.carried.add(now, tunnel.Received, h, h.Src()))
	if m := p.PrefixMap.Load(); m != nil && h.Proto == ip.UDP {
		p.locators.Observe(now, h, m.Remote(h.Src()))
	}
}

// CountRefused counts packets that have crossed the link in vain. Their addresses are not listed as clients.
func (p *Peer) CountRefused(now time.Duration, packets ...[]byte) {
	var h ip.Header
	for _, packet := range packets {
		_ = h.Parse(packet) // The counter takes any packet.
		p.carried.add(now, tunnel.Received, &h, h.Src())
	}
}

// CountAvoided adds the bytes that split mode has kept off the link to a client's. The peer's total has
// them from split mode itself.
func (p *Peer) CountAvoided(client netip.Addr, v estimate.Volume) { p.Devices.AddBytes(client, v) }

// plainBytes returns what the peer's traffic would have cost without sheaf. Status, the page, the metrics
// and the bills all take that from here.
func (p *Peer) plainBytes() estimate.Volume {
	v := p.carried.bytes()
	split := p.Split.Counters()
	v.Add(estimate.Volume{tunnel.Sent: split.AvoidedSent, tunnel.Received: split.AvoidedReceived})
	return v
}
