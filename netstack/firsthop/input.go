//go:build !slim

package firsthop

import (
	"encoding/binary"
	"net/netip"

	"sheaf/netstack"
	"sheaf/parsers/ip"
)

// This file processes frames from a guest. All of it runs on the port's receive goroutine.

// input handles one frame. If the frame holds an IP packet that should leave through Router.Read, input returns
// that packet as a slice of frame. It returns nil if it has answered the frame, passed it to another guest, or
// counted and dropped it.
func (p *port) input(frame []byte) []byte {
	count := p.count()
	count.received.Add(1)
	if len(frame) < headLen {
		count.malformed.Add(1)
		return nil
	}
	if id, from := p.identity.Load(), [6]byte(frame[6:]); (id.macState == macPresumed || from != id.mac) &&
		!p.learn(from) {
		p.refuseMAC(spoofMAC, from)
		return nil
	}
	addressed := [6]byte(frame) == routerMAC
	if !addressed && frame[0]&1 == 0 {
		count.foreign.Add(1)
		return nil
	}
	kind := etherType(binary.BigEndian.Uint16(frame[12:]))
	rest := frame[headLen:]
	switch kind {
	case etherIPv4, etherIPv6:
		return p.packet(kind, rest, addressed)
	case etherARP:
		p.arp(rest)
	case etherVLAN, etherQinQ:
		count.vlan.Add(1)
	default:
		count.foreign.Add(1)
	}
	return nil
}

// trimPacket returns the IP packet at the start of b without Ethernet padding. It fails if the packet is truncated
// or its version does not match the EtherType.
func trimPacket(kind etherType, b []byte) (packet []byte, ok bool) {
	least := ip.MinIPv4
	total := 0
	switch {
	case kind == etherIPv4 && len(b) >= ip.MinIPv4 && b[0]>>4 == 4:
		total = int(binary.BigEndian.Uint16(b[2:]))
	case kind == etherIPv6 && len(b) >= ip.MinIPv6 && b[0]>>4 == 6:
		least = ip.MinIPv6
		total = ip.MinIPv6 + int(binary.BigEndian.Uint16(b[4:]))
	}
	if total < least || total > len(b) {
		return nil, false
	}
	return b[:total], true
}

// packet handles the IP packet in a frame, and returns it if it should leave through Router.Read. addressed says
// that the frame was sent to the router's MAC address. If it was a broadcast or multicast frame instead, it must
// not hold a unicast packet (RFC 1122 section 3.3.6).
func (p *port) packet(kind etherType, b []byte, addressed bool) []byte {
	count := p.count()
	b, ok := trimPacket(kind, b)
	var h ip.Header
	if ok {
		// An IPv6 packet with bad extension headers is forwarded unchanged, for the receiver to judge.
		ok = h.Parse(b) == nil || kind == etherIPv6
	}
	if !ok {
		count.malformed.Add(1)
		return nil
	}
	if isDiscovery(&h) {
		p.handleNDP(&h)
		return nil
	}
	to := p.router.lookup(h.Dst())
	switch {
	case to != nil && to.kind == toGroup:
		p.group(&h)
		return nil
	case to != nil && to.kind == toNone:
		count.local.Add(1)
		return nil
	case !addressed:
		count.foreign.Add(1)
		return nil
	case !p.checkSource(&h, to):
		return nil
	case to != nil && to.kind == toRouter:
		p.local(&h)
		return nil
	case len(b) > p.router.mtu:
		count.tooBig.Add(1)
		if !mayFragment(&h) {
			p.sendTooBig(&h)
		}
		return nil
	case to == nil:
		count.passed.Add(1)
		return b
	}
	p.toGuest(&h, to.port)
	return nil
}

// checkSource reports whether the guest may use the packet's source address to reach the target, and counts the
// packet if not. IPv6 link-local sources may reach only the router. They need no ownership check, because replies
// go back through the same port.
func (p *port) checkSource(h *ip.Header, to *target) bool {
	src := h.Src()
	if p.uses(src) {
		return true
	}
	switch {
	case src.IsLinkLocalUnicast():
		if src.Is6() && src != routerLocal && to != nil && to.kind == toRouter {
			return true
		}
		p.count().local.Add(1)
	case p.adopt(src):
		return true
	case h.Version == 4:
		p.refuseAddress(spoofIPv4, src)
	default:
		p.refuseAddress(spoofIPv6, src)
	}
	return false
}

// toGuest forwards a packet to another guest if Config.Between allows it. It drops packets to the sender's own
// address.
func (p *port) toGuest(h *ip.Header, to *port) {
	switch {
	case to == p:
		p.count().local.Add(1)
		return
	case !p.router.between:
		p.count().isolated.Add(1)
		p.unreachable(h, netstack.Prohibited)
		return
	}
	p.count().passed.Add(1)
	to.deliver(h, p.shareOf(to.queue)) // The caller has already rejected oversized packets.
}

// shareOf returns this guest's share of another guest's queue. Whenever it creates a share, it also deletes those
// of closed queues.
func (p *port) shareOf(q *queue) *share {
	s := p.shares[q]
	if s == nil {
		for old := range p.shares {
			if old.isClosed() {
				delete(p.shares, old)
			}
		}
		s = &share{}
		p.shares[q] = s
	}
	return s
}

// unreachable sends the guest an ICMP Destination Unreachable error about the packet h.
func (p *port) unreachable(h *ip.Header, reason netstack.Unreachable) {
	p.sendICMPError(h, func(from netip.Addr) []byte { return netstack.AppendUnreachable(nil, h.Packet, reason, from) })
}

func (p *port) sendTooBig(h *ip.Header) {
	p.sendICMPError(h, func(from netip.Addr) []byte { return netstack.AppendTooBig(nil, h.Packet, p.router.mtu, from) })
}

func (p *port) sendICMPError(h *ip.Header, build func(from netip.Addr) []byte) {
	if p.errors.Allow() {
		p.answerIP(build(p.router.own(h)))
	}
}

// answerIP queues an IP packet of the router for the guest.
func (p *port) answerIP(packet []byte) {
	if len(packet) == 0 {
		return
	}
	kind := etherIPv4
	if packet[0]>>4 == 6 {
		kind = etherIPv6
	}
	p.answer(p.identity.Load().mac, kind, packet)
}

// group handles a packet to a broadcast or multicast address. Only DHCP is served here, since the caller has
// already handled neighbour discovery.
func (p *port) group(h *ip.Header) {
	if _, port := h.Ports(); h.Version == 4 && h.Proto == ip.UDP &&
		h.Fragment == ip.Whole && port == dhcpServer && p.router.prefix4.IsValid() {
		p.dhcp(h)
		return
	}
	p.count().group.Add(1)
}
