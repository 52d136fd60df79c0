//go:build !slim

package firsthop

import (
	"encoding/binary"
	"net"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/iana"

	"sheaf/parsers/ip"
)

// leaseTime is the lease time given to DHCP clients. The router itself keeps a lease for as long as the port is
// plugged in. Clients renew after half of this time (RFC 2131 section 4.4.5), and then pick up any change of
// configuration.
const leaseTime = time.Hour

const lenUDP = 8 // the size of a UDP header (RFC 768)

// udpPayload returns the payload of an unfragmented UDP datagram. It fails if the length field is invalid or the
// datagram is truncated.
func udpPayload(h *ip.Header) (payload []byte, ok bool) {
	b := h.Payload()
	if len(b) < lenUDP {
		return nil, false
	}
	n := int(binary.BigEndian.Uint16(b[4:]))
	if n < lenUDP || n > len(b) {
		return nil, false
	}
	return b[lenUDP:n], true
}

// dhcp handles a message from the guest's DHCP client (RFC 2131 section 4.3). The IP source of a broadcast message
// is not checked, so that a guest that has moved here can ask from its old address and get a DHCPNAK.
func (p *port) dhcp(h *ip.Header) {
	payload, ok := udpPayload(h)
	var m *dhcpv4.DHCPv4
	if ok {
		var err error
		m, err = dhcpv4.FromBytes(payload)
		ok = err == nil && m.OpCode == dhcpv4.OpcodeBootRequest && m.HWType == iana.HWTypeEthernet
	}
	if !ok {
		p.count().malformed.Add(1)
		return
	}
	id := p.identity.Load()
	if m.ClientHWAddr.String() != net.HardwareAddr(id.mac[:]).String() || !isZero(m.GatewayIPAddr) {
		p.spoofed(spoofDHCP)
		return
	}
	if server := addr(m.ServerIdentifier()); server.IsValid() && server != p.router.prefix4.Addr() {
		return // The client has selected another server.
	}
	switch m.MessageType() {
	case dhcpv4.MessageTypeDiscover:
		p.grant(m, dhcpv4.MessageTypeOffer, p.renew(addr(m.RequestedIPAddress())))
	case dhcpv4.MessageTypeRequest:
		p.request(m)
	case dhcpv4.MessageTypeInform:
		if a := addr(m.ClientIPAddr); id.owns(a) {
			p.grant(m, dhcpv4.MessageTypeAck, a)
		}
	case dhcpv4.MessageTypeRelease:
		p.releaseLease(addr(m.ClientIPAddr), false)
	case dhcpv4.MessageTypeDecline:
		p.releaseLease(addr(m.RequestedIPAddress()), true)
	}
}

// request handles a DHCPREQUEST, whether it follows an offer, follows a reboot or renews a lease (RFC 2131 section
// 4.3.2). It is granted if the guest owns the requested address or can lease it.
func (p *port) request(m *dhcpv4.DHCPv4) {
	wanted := addr(m.RequestedIPAddress())
	if !wanted.IsValid() {
		wanted = addr(m.ClientIPAddr)
	}
	if !wanted.IsValid() {
		p.count().malformed.Add(1)
		return
	}
	if a := p.renew(wanted); a.IsValid() && a == wanted {
		p.grant(m, dhcpv4.MessageTypeAck, a)
		return
	}
	p.reply(m, dhcpv4.MessageTypeNak, netip.Addr{})
}

// grant sends an offer or acknowledgement with address a and the network parameters. If a is invalid because no
// address is free, grant sends nothing, since another server may have one.
func (p *port) grant(m *dhcpv4.DHCPv4, kind dhcpv4.MessageType, a netip.Addr) {
	if !a.IsValid() {
		p.count().unserved.Add(1)
		p.noteRefusal(refusal{kind: refusedLease})
		p.warning.Do(func() { p.router.log.Warn("no address left for a guest", "port", p.name) })
		return
	}
	r := p.router
	own := r.prefix4.Addr().AsSlice()
	options := []dhcpv4.Modifier{
		dhcpv4.WithNetmask(net.CIDRMask(r.prefix4.Bits(), 32)), dhcpv4.WithRouter(own),
		dhcpv4.WithGeneric(dhcpv4.OptionInterfaceMTU, dhcpv4.Uint16(r.mtu).ToBytes()), // RFC 2132 section 5.1
	}
	if r.dns != nil {
		options = append(options, dhcpv4.WithDNS(own))
	}
	if m.MessageType() != dhcpv4.MessageTypeInform { // A reply to DHCPINFORM has no lease (RFC 2131 section 4.3.5).
		options = append(options, dhcpv4.WithYourIP(a.AsSlice()), dhcpv4.WithLeaseTime(uint32(leaseTime/time.Second)))
	}
	p.reply(m, kind, a, options...)
}

// reply sends the response to m, by unicast or broadcast as RFC 2131 section 4.1 prescribes.
func (p *port) reply(m *dhcpv4.DHCPv4, kind dhcpv4.MessageType, a netip.Addr, options ...dhcpv4.Modifier) {
	own := p.router.prefix4.Addr()
	answer, err := dhcpv4.New(append([]dhcpv4.Modifier{
		dhcpv4.WithReply(m), dhcpv4.WithMessageType(kind),
		dhcpv4.WithServerIP(net.IPv4zero), dhcpv4.WithOption(dhcpv4.OptServerIdentifier(own.AsSlice())),
	}, options...)...)
	if err != nil {
		return // Only generating the random transaction ID can fail.
	}
	if id := m.GetOneOption(dhcpv4.OptionClientIdentifier); id != nil { // RFC 6842 section 3
		answer.UpdateOption(dhcpv4.OptGeneric(dhcpv4.OptionClientIdentifier, id))
	}
	dst := a
	to := p.identity.Load().mac
	switch client := addr(m.ClientIPAddr); {
	case kind == dhcpv4.MessageTypeNak:
		dst = netip.Addr{}
	case client.IsValid():
		dst = client
		answer.ClientIPAddr = m.ClientIPAddr // RFC 2131 table 3 echoes ciaddr only in a DHCPACK.
	case m.IsBroadcast():
		dst = netip.Addr{}
	}
	if !dst.IsValid() {
		dst = netip.AddrFrom4([4]byte{255, 255, 255, 255})
		to = broadcast
	}
	p.answer(to, etherIPv4,
		datagram(netip.AddrPortFrom(own, dhcpServer), netip.AddrPortFrom(dst, dhcpClient), answer.ToBytes()))
}

// addr converts an address field of a DHCP message. It returns the zero Addr if the field is absent or 0.0.0.0.
func addr(b net.IP) netip.Addr {
	a, ok := netip.AddrFromSlice(b)
	a = a.Unmap()
	if !ok || !a.Is4() || a.IsUnspecified() {
		return netip.Addr{}
	}
	return a
}

func isZero(b net.IP) bool { return !addr(b).IsValid() }
