//go:build !slim

package firsthop

import (
	"net"
	"net/netip"
	"time"

	"github.com/google/gopacket"
	"github.com/google/gopacket/layers"
	"github.com/mdlayher/ndp"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"

	"sheaf/parsers/ip"
)

// These parameters apply to router advertisements. Solicitations are answered at once. Periodic advertisements
// refresh the guests' state before it expires, even if two in a row are lost.
const (
	advertiseEvery  = 10 * time.Minute   // the default of RFC 4861 section 6.2.1
	routerLifetime  = 3 * advertiseEvery // the default of the same section
	prefixLifetime  = 24 * time.Hour     // below the default of 30 days, because the configuration can change
	prefixPreferred = 4 * time.Hour      // the preferred lifetime, which spans 24 advertisements
	hopLimitNDP     = 255                // proves that no router forwarded the message (RFC 4861 section 7.1)
)

// isDiscovery reports whether h is a neighbour discovery message, which must not be forwarded. It also matches the
// first fragment of such a message, which must be dropped (RFC 6980).
func isDiscovery(h *ip.Header) bool {
	message := h.Payload()
	return h.Version == 6 && h.Len != 0 && h.Proto == ip.ICMPv6 && h.Fragment != ip.Later && len(message) > 0 &&
		message[0] >= layers.ICMPv6TypeRouterSolicitation && message[0] <= layers.ICMPv6TypeRedirect
}

// handleNDP validates a neighbour discovery message from the guest (RFC 4861 sections 6.1 and 7.1) and acts on it.
func (p *port) handleNDP(h *ip.Header) {
	if !p.router.prefix6.IsValid() {
		p.count().local.Add(1) // Every guest with IPv6 looks for routers, so this is no fault.
		return
	}
	message := h.Payload()
	if kind := message[0]; kind == layers.ICMPv6TypeRouterAdvertisement || kind == layers.ICMPv6TypeRedirect {
		p.spoofed(spoofNDP)
		return
	}
	var parsed ndp.Message
	valid := h.Fragment == ip.Whole && h.Packet[7] == hopLimitNDP && len(message) > 1 && message[1] == 0 &&
		checksum.Checksum(message, pseudoHeader(h, len(message))) == 0xffff
	if valid {
		var err error
		parsed, err = ndp.ParseMessage(message)
		valid = err == nil
	}
	if !valid {
		p.count().malformed.Add(1)
		return
	}
	switch m := parsed.(type) {
	case *ndp.RouterSolicitation:
		if p.checkNDPAddress(h.Src()) && p.ownMAC(m.Options) {
			p.advertiseTo(h.Src())
		}
	case *ndp.NeighborSolicitation:
		p.handleSolicitation(h, m)
	case *ndp.NeighborAdvertisement:
		if p.checkNDPAddress(h.Src()) && p.ownMAC(m.Options) && m.TargetAddress != h.Src() {
			p.checkNDPAddress(m.TargetAddress)
		}
	}
}

// checkNDPAddress reports whether the guest may present a as its own in an NDP message. The address must be
// unspecified, link-local, or one that the guest owns or can claim. Any other is counted as spoofed.
func (p *port) checkNDPAddress(a netip.Addr) bool {
	if a.IsUnspecified() || (a.IsLinkLocalUnicast() && a != routerLocal) || p.identity.Load().owns(a) || p.adopt(a) {
		return true
	}
	p.refuseAddress(spoofNDP, a)
	return false
}

// ownMAC reports whether all link-layer address options hold the guest's MAC address. If not, it counts the
// message as spoofed.
func (p *port) ownMAC(options []ndp.Option) bool {
	id := p.identity.Load()
	for _, o := range options {
		if a, ok := o.(*ndp.LinkLayerAddress); ok && a.Addr.String() != net.HardwareAddr(id.mac[:]).String() {
			p.spoofed(spoofNDP)
			return false
		}
	}
	return true
}

// handleSolicitation answers a neighbour solicitation for the router's own addresses and, as a proxy, for the
// guest subnet. If the guest runs duplicate address detection (RFC 4862 section 5.4) on an address that it may
// take, the address is assigned to it without a reply. Other probes are answered, so that the guest does not use
// the address.
func (p *port) handleSolicitation(h *ip.Header, m *ndp.NeighborSolicitation) {
	a := m.TargetAddress
	probe := h.Src().IsUnspecified()
	if a.IsMulticast() {
		p.count().malformed.Add(1)
		return
	}
	if !p.checkNDPAddress(h.Src()) || !p.ownMAC(m.Options) {
		return
	}
	to := p.router.lookup(a)
	own := to != nil && to.kind == toRouter
	switch {
	case p.identity.Load().owns(a), !own && !p.router.prefix6.Contains(a), probe && p.adopt(a):
		return
	}
	answer := &ndp.NeighborAdvertisement{
		Router: true, Solicited: !probe, TargetAddress: a,
		Override: own || probe, // A proxy leaves it clear (RFC 4861 section 7.2.8), except to report a conflict.
		Options:  []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Target, Addr: routerMAC[:]}},
	}
	if probe {
		p.noteRefusal(refusal{kind: refusedAddress, address: a})
		p.sendNDP(answer, a, allNodes)
		return
	}
	p.sendNDP(answer, a, h.Src())
}

// solicit sends a neighbour solicitation for the guest's address a.
func (p *port) solicit(a netip.Addr) {
	// The message goes to the address's solicited-node group (RFC 4291 section 2.7.1).
	b := a.As16()
	group := netip.MustParseAddr("ff02::1:ff00:0").As16()
	copy(group[13:], b[13:])
	p.sendNDP(&ndp.NeighborSolicitation{
		TargetAddress: a,
		Options:       []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Source, Addr: routerMAC[:]}},
	}, routerLocal, netip.AddrFrom16(group))
}

// sendNDP queues a message for the guest.
func (p *port) sendNDP(m ndp.Message, src, dst netip.Addr) {
	message, err := ndp.MarshalMessageChecksum(m, src, dst)
	if err != nil {
		return // The messages that this package builds always marshal.
	}
	to := p.identity.Load().mac
	if dst.IsMulticast() {
		to = groupMAC(dst)
	}
	p.answer(to, etherIPv6,
		serialize(ipHeader(src, dst, layers.IPProtocolICMPv6, hopLimitNDP), gopacket.Payload(message)))
}

// advertiseTo sends a router advertisement (RFC 4861 section 6.2.3) to dst, or to all nodes if dst is unspecified.
// The prefix is not marked on-link, because the router is the guest's only neighbour. The M and O flags are clear,
// because there is no DHCPv6. The A flag is set if the guest may use SLAAC.
func (p *port) advertiseTo(dst netip.Addr) {
	r := p.router
	if dst.IsUnspecified() {
		dst = allNodes
	}
	p.sendNDP(&ndp.RouterAdvertisement{
		CurrentHopLimit: routerTTL,
		RouterLifetime:  routerLifetime,
		Options:         r.advertised(p.usesSLAAC()),
	}, routerLocal, dst)
}

// usesSLAAC reports whether the guest should autoconfigure addresses. It should if it may claim addresses, or if
// it is configured with the address that it would derive from its MAC address.
func (p *port) usesSLAAC() bool {
	p.router.mu.Lock()
	defer p.router.mu.Unlock()
	return p.claims6() ||
		(p.router.prefix6.Bits() == 64 && p.known && p.identity.Load().owns(autoconfigured(p.router.prefix6, p.mac)))
}

// advertised returns the options of a router advertisement.
func (r *Router) advertised(autonomous bool) []ndp.Option {
	options := []ndp.Option{
		&ndp.LinkLayerAddress{Direction: ndp.Source, Addr: routerMAC[:]},
		ndp.NewMTU(uint32(r.mtu)),
		&ndp.PrefixInformation{
			PrefixLength:                   uint8(r.prefix6.Bits()),
			Prefix:                         r.prefix6.Masked().Addr(),
			AutonomousAddressConfiguration: autonomous,
			ValidLifetime:                  prefixLifetime,
			PreferredLifetime:              prefixPreferred,
		},
	}
	if r.dns != nil {
		// RFC 8106 section 5.1
		options = append(options, &ndp.RecursiveDNSServer{
			Lifetime: routerLifetime,
			Servers:  []netip.Addr{r.prefix6.Addr()},
		})
	}
	return options
}

// advertiseUnsolicited sends the guest an unsolicited router advertisement if IPv6 is configured. A guest that
// starts later solicits one.
func (p *port) advertiseUnsolicited() {
	if p.router.prefix6.IsValid() && p.link.Status().Up {
		p.advertiseTo(allNodes)
	}
}

// advertise sends periodic router advertisements to all guests until the Router is closed.
func (r *Router) advertise() {
	ticker := time.NewTicker(advertiseEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-r.ctx.Done():
			return
		}
		for _, p := range r.plugged() {
			p.advertiseUnsolicited()
		}
	}
}
