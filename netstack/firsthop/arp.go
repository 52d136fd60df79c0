//go:build !slim

package firsthop

import (
	"encoding/binary"
	"net/netip"

	"github.com/google/gopacket/layers"
)

const lenARP = 28 // the size of an ARP packet for IPv4 over Ethernet (RFC 826)

// arp handles an ARP packet from the guest (RFC 826). The router is an ARP proxy (RFC 1027) for every address in
// the guest subnet except the guest's own. If the guest probes an address (RFC 5227 section 2.1.1) that it may
// take, the address is assigned to it without a reply. Other probes are answered, so that the guest sees a
// conflict before it uses the address.
func (p *port) arp(b []byte) {
	if len(b) < lenARP || [6]byte(b) != [6]byte{0, byte(layers.LinkTypeEthernet), 0x08, 0x00, 6, 4} {
		p.count().malformed.Add(1)
		return
	}
	sender := netip.AddrFrom4([4]byte(b[14:]))
	target := netip.AddrFrom4([4]byte(b[24:]))
	probe := sender.IsUnspecified()
	switch {
	case [6]byte(b[8:]) != p.identity.Load().mac:
		p.refuseMAC(spoofARP, [6]byte(b[8:]))
		return
	case sender.IsLinkLocalUnicast() || target.IsLinkLocalUnicast(): // RFC 3927
		p.count().local.Add(1)
		return
	case probe && p.adopt(target):
		return
	case !probe && !p.uses(sender) && !p.adopt(sender):
		p.refuseAddress(spoofARP, sender)
		return
	}
	if operation := binary.BigEndian.Uint16(b[6:]); operation != layers.ARPRequest || !p.proxiesARP(target) {
		return // Replies and announcements need no answer.
	}
	if probe {
		p.noteRefusal(refusal{kind: refusedAddress, address: target})
	}
	p.answer([6]byte(b[8:]), etherARP, serialize(arpLayer(layers.ARPReply, target, [6]byte(b[8:]), sender)))
}

// proxiesARP reports whether the router answers this guest's ARP requests for a.
func (p *port) proxiesARP(a netip.Addr) bool {
	to := p.router.lookup(a)
	switch {
	case !p.router.prefix4.IsValid() || !p.router.prefix4.Contains(a) || p.identity.Load().owns(a):
		return false
	case to != nil:
		return to.kind == toRouter || to.kind == toGuest
	}
	return true
}

// arpLayer returns an ARP packet in which the router gives its own MAC address for sender.
func arpLayer(operation uint16, sender netip.Addr, to [6]byte, target netip.Addr) *layers.ARP {
	return &layers.ARP{
		AddrType: layers.LinkTypeEthernet, Protocol: layers.EthernetTypeIPv4, Operation: operation,
		SourceHwAddress: routerMAC[:], SourceProtAddress: sender.AsSlice(),
		DstHwAddress: to[:], DstProtAddress: target.AsSlice(),
	}
}

// resolveMAC sends a rate-limited ARP request or neighbour solicitation for the guest's address a. The reply needs
// no special handling, because the port learns the MAC address from any frame.
func (p *port) resolveMAC(a netip.Addr) {
	if p.resolveLimit.Allow() {
		p.ask(a)
	}
}

// ask sends an ARP request or neighbour solicitation for a.
func (p *port) ask(a netip.Addr) {
	if a.Is4() {
		p.answer(broadcast, etherARP, serialize(arpLayer(layers.ARPRequest, p.router.prefix4.Addr(), [6]byte{}, a)))
	} else {
		p.solicit(a)
	}
}
