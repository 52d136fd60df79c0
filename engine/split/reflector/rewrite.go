package reflector

import (
	"encoding/binary"
	"net/netip"

	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/parsers/ip"
)

// quoteOffset is where an ICMP error quotes the original packet (RFC 792; RFC 4443 section 3).
const quoteOffset = 8

// segmentOf returns a packet's TCP segment, or nil if it has no whole header.
func segmentOf(h *ip.Header) header.TCP {
	segment := header.TCP(h.Payload())
	if h.Proto != ip.TCP || len(segment) < header.TCPMinimumSize {
		return nil
	}
	if offset := int(segment.DataOffset()); offset < header.TCPMinimumSize || offset > len(segment) {
		return nil
	}
	return segment
}

// readdress gives a packet other ends in place. It must be one that layer4.ConnectionOf accepts, with a whole TCP
// header unless it is an ICMP error. A wrong TCP checksum stays wrong.
func readdress(h *ip.Header, from, to netip.AddrPort) {
	if h.Proto != ip.TCP {
		readdressError(h, from, to)
		return
	}
	oldFrom, oldTo := setAddresses(h, from, to)
	segment := header.TCP(h.Payload())
	segment.UpdateChecksumPseudoHeaderAddress(oldFrom, from.Addr(), true)
	segment.UpdateChecksumPseudoHeaderAddress(oldTo, to.Addr(), true)
	segment.SetSourcePortWithChecksumUpdate(from.Port())
	segment.SetDestinationPortWithChecksumUpdate(to.Port())
}

// readdressError also changes the quoted segment, which travelled in the other direction (RFC 5508 section 4.2).
func readdressError(h *ip.Header, from, to netip.AddrPort) {
	const checksumOffset = 2
	setAddresses(h, from, to)
	message := h.Payload()
	var quote ip.Header
	_ = quote.Parse(message[quoteOffset:]) // layer4.ConnectionOf has parsed it.
	setAddresses(&quote, to, from)
	if ports := quote.Payload(); len(ports) >= 4 {
		binary.BigEndian.PutUint16(ports, to.Port())
		binary.BigEndian.PutUint16(ports[2:], from.Port())
	}
	var sum uint16
	if h.Proto == ip.ICMPv6 {
		sum = header.PseudoHeaderChecksum(header.ICMPv6ProtocolNumber, from.Addr(), to.Addr(), uint16(len(message)))
	}
	binary.BigEndian.PutUint16(message[checksumOffset:], 0)
	binary.BigEndian.PutUint16(message[checksumOffset:], ^checksum.Checksum(message, sum))
}

// setAddresses changes an IP header, and returns its previous addresses.
func setAddresses(h *ip.Header, from, to netip.AddrPort) (oldFrom, oldTo netip.Addr) {
	if h.Version == 6 {
		v6 := header.IPv6(h.Packet)
		oldFrom, oldTo = v6.SourceAddress(), v6.DestinationAddress()
		v6.SetSourceAddress(from.Addr())
		v6.SetDestinationAddress(to.Addr())
		return oldFrom, oldTo
	}
	v4 := header.IPv4(h.Packet)
	oldFrom, oldTo = v4.SourceAddress(), v4.DestinationAddress()
	v4.SetSourceAddressWithChecksumUpdate(from.Addr())
	v4.SetDestinationAddressWithChecksumUpdate(to.Addr())
	return oldFrom, oldTo
}
