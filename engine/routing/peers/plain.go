package peers

import (
	"net/netip"
	"sync"
	"time"

	"sheaf/engine/observe"
	"sheaf/engine/split/estimate"
	"sheaf/internal/base/supersegment"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// This file feeds the estimate of the peer's bytes without sheaf, and divides them among the clients.
// All packets are borrowed for the call.

// A sharedCounter is an [estimate.Counter] for the readers and writers of both lanes.
type sharedCounter struct {
	mu      sync.Mutex
	counter estimate.Counter
	// repeatedHeaders is by how much the hosts' packets are longer than the super-segments that counter has counted.
	repeatedHeaders estimate.Volume
}

// add is [estimate.Counter.Add] for a packet that stands for so many bytes of the hosts' packets.
func (c *sharedCounter) add(now time.Duration, d tunnel.Direction, h *ip.Header, remote netip.Addr, bytes int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.counter.Add(now, d, h, remote)
	if isCountedInFull := n > 0 && n == len(h.Packet); !isCountedInFull {
		return n
	}

	c.repeatedHeaders[d] += uint64(bytes - n)
	return bytes
}

func (c *sharedCounter) bytes() estimate.Volume {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.counter.Bytes()
	v.Add(c.repeatedHeaders)
	return v
}

// CountSent counts a packet, a super-segment or a segment of split mode that a lane has taken.
func (p *Peer) CountSent(now time.Duration, packet []byte, count supersegment.Count) {
	var h ip.Header
	_ = h.Parse(packet) // Only the addresses have to be valid.
	remote := p.PrefixMap.Load().Local(h.Dst())
	n := p.carried.add(now, tunnel.Sent, &h, remote, count.Bytes)
	client := p.Roles.ClientOf(&h, h.Src(), remote, h.Src())
	server := observe.ServerOf(&h, client)
	if client == h.Src() {
		server = netip.AddrPortFrom(remote, server.Port())
	}
	if !client.IsUnspecified() { // A heartbeat belongs to no client.
		p.Devices.Count(client, tunnel.Sent, count.Packets, n)
		p.Usage.Count(now, server, count.Packets)
	}
}

// CountReceived counts a packet, a super-segment or a segment that is delivered, after its translation.
func (p *Peer) CountReceived(now time.Duration, h *ip.Header, count supersegment.Count) {
	client := p.Roles.ClientOf(h, h.Src(), h.Dst(), h.Dst())
	p.Usage.Count(now, observe.ServerOf(h, client), count.Packets)
	n := p.carried.add(now, tunnel.Received, h, h.Src(), count.Bytes)
	p.Devices.Count(client, tunnel.Received, count.Packets, n)
	if m := p.PrefixMap.Load(); m != nil && h.Proto == ip.UDP {
		p.Locators.Observe(now, h, m.Remote(h.Src()))
	}
}

// CountRefused counts packets that have crossed the link in vain. Their addresses are not listed as clients.
func (p *Peer) CountRefused(now time.Duration, packets ...[]byte) {
	var h ip.Header
	for _, packet := range packets {
		_ = h.Parse(packet) // The counter takes any packet.
		p.carried.add(now, tunnel.Received, &h, h.Src(), len(packet))
	}
}

// CountAvoided adds the bytes that split mode has kept off the link to a client's. The peer's total has
// them from split mode itself.
func (p *Peer) CountAvoided(client netip.Addr, v estimate.Volume) { p.Devices.AddBytes(client, v) }

// CarriedBytes returns the part of [Peer.PlainBytes] that the lanes have carried.
func (p *Peer) CarriedBytes() estimate.Volume { return p.carried.bytes() }

// PlainBytes returns what the peer's traffic would have cost without sheaf. Status, the page, the metrics
// and the bills all take that from here.
func (p *Peer) PlainBytes() estimate.Volume {
	v := p.carried.bytes()
	split := p.Split.Counters()
	v.Add(estimate.Volume{tunnel.Sent: split.AvoidedSent, tunnel.Received: split.AvoidedReceived})
	return v
}
