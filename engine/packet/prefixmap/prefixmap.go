// Package prefixmap translates a peer's subnets to other prefixes of the same length, so that several
// peers can use the same subnet. It keeps no state, because the host bits do not change.
//
// It rewrites the peer's address in the IP header and in the packet that an ICMP error quotes. It
// adjusts checksums instead of recomputing them (RFC 1624), so fragments need no reassembly and a
// damaged packet stays damaged.
//
// Limitations: addresses in payloads, IP options and routing headers are not translated. IPsec AH and
// TCP signatures fail, because they cover the addresses.
package prefixmap

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/prefixtable"
	"sheaf/parsers/ip"
)

// A Map pairs remote prefixes, which the peer uses, with local ones, which this end sees. The zero
// value is empty. All methods but Add are safe for concurrent use, and a nil Map translates nothing.
type Map struct {
	toLocal, toRemote table
}

type table = prefixtable.Table[netip.Prefix]

// Add adds a pair of prefixes.
func (m *Map) Add(remote, local netip.Prefix) error {
	for _, p := range []netip.Prefix{remote, local} {
		if p != p.Masked() {
			return fmt.Errorf("%v has host bits set: did you mean %v?", p, p.Masked())
		}
	}
	switch {
	case remote.Addr().BitLen() != local.Addr().BitLen() || remote.Bits() != local.Bits():
		return errors.New("expected two prefixes of the same IP version and length")
	case m.toLocal.Overlaps(remote) || m.toRemote.Overlaps(local):
		return errors.New("it overlaps another entry: map each address once")
	}
	m.toLocal.Insert(remote, local)
	m.toRemote.Insert(local, remote)
	return nil
}

// Local returns the address by which this end knows one of the peer's.
func (m *Map) Local(remote netip.Addr) netip.Addr {
	if m == nil {
		return remote
	}
	return translateAddr(&m.toLocal, remote)
}

// Remote is the reverse of Local.
func (m *Map) Remote(local netip.Addr) netip.Addr {
	if m == nil {
		return local
	}
	return translateAddr(&m.toRemote, local)
}

func translateAddr(t *table, a netip.Addr) netip.Addr {
	to, ok := t.Lookup(a)
	if !ok {
		return a
	}
	b := a.AsSlice()
	setPrefix(b, to)
	a, _ = netip.AddrFromSlice(b)
	return a
}

// Inbound translates the source of a packet from the peer in place.
func (m *Map) Inbound(packet []byte) {
	if m != nil {
		translate(&m.toLocal, packet, source)
	}
}

// Outbound translates the destination of a packet for the peer in place.
func (m *Map) Outbound(packet []byte) {
	if m != nil {
		translate(&m.toRemote, packet, destination)
	}
}

// A field is one of the two addresses of an IP header, which follow each other in this order.
type field int

const (
	source field = iota
	destination
)

// These are byte offsets in the headers.
const (
	ipv4Checksum = 10
	ipv4Source   = 12
	ipv6Source   = 8
	icmpChecksum = 2
	icmpQuote    = 8
	udpChecksum  = 6
)

// These protocols have their checksum where UDP has it.
const (
	dccp    = 33
	udpLite = 136
)

func translate(t *table, packet []byte, f field) {
	var h ip.Header
	_ = h.Parse(packet) // Only the addresses have to be valid.
	rewrite(t, &h, f)
	if !isError(&h) {
		return
	}
	// The quoted packet travelled in the other direction (RFC 5508 section 4.2).
	message := h.Payload()
	quote := message[icmpQuote:]
	before := checksum.Checksum(quote, 0)
	_ = h.Parse(quote)
	rewrite(t, &h, destination-f)
	adjust(message[icmpChecksum:], before, checksum.Checksum(quote, 0))
}

// rewrite translates one address, and adjusts the checksums that cover it if the packet has them.
func rewrite(t *table, h *ip.Header, f field) {
	var address []byte
	switch h.Version {
	case 4:
		address = h.Packet[ipv4Source+4*f:][:4]
	case 6:
		address = h.Packet[ipv6Source+16*f:][:16]
	}
	a, _ := netip.AddrFromSlice(address)
	to, ok := t.Lookup(a)
	if !ok {
		return
	}
	before := checksum.Checksum(address, 0)
	setPrefix(address, to)
	after := checksum.Checksum(address, 0)
	if h.Version == 4 {
		adjust(h.Packet[ipv4Checksum:], before, after)
	}
	switch sum := transportChecksum(h); {
	case sum == nil:
	case h.Proto != ip.UDP && h.Proto != udpLite:
		adjust(sum, before, after)
	case binary.BigEndian.Uint16(sum) != 0: // Zero means that there is no checksum (RFC 768).
		adjust(sum, before, after)
		if binary.BigEndian.Uint16(sum) == 0 {
			checksum.Put(sum, 0xFFFF)
		}
	}
}

// transportChecksum returns the checksum field that covers a pseudo-header, or nil.
func transportChecksum(h *ip.Header) []byte {
	var at int
	switch h.Proto {
	case ip.TCP:
		at = header.TCPChecksumOffset
	case ip.UDP, udpLite, dccp:
		at = udpChecksum
	case ip.ICMPv6:
		at = icmpChecksum
	default:
		return nil
	}
	if h.Fragment == ip.Later || len(h.Payload()) < at+checksum.Size {
		return nil
	}
	return h.Payload()[at:]
}

// isError reports whether a packet is an ICMP error with a quote.
func isError(h *ip.Header) bool {
	message := h.Payload()
	if h.Fragment == ip.Later || len(message) <= icmpQuote {
		return false
	}
	if h.Version == 6 {
		return h.Proto == ip.ICMPv6 && header.ICMPv6Type(message[0]).IsErrorType()
	}
	kind := header.ICMPv4Type(message[0])
	return h.Proto == ip.ICMP &&
		(kind == header.ICMPv4DstUnreachable || kind == header.ICMPv4TimeExceeded || kind == header.ICMPv4ParamProblem)
}

// setPrefix replaces the leading bits of an address.
func setPrefix(address []byte, p netip.Prefix) {
	wide := p.Addr().As16()
	prefix := wide[len(wide)-len(address):]
	n := copy(address, prefix[:p.Bits()/8])
	if rest := p.Bits() % 8; rest != 0 {
		address[n] = prefix[n] | address[n]&(0xFF>>rest)
	}
}

// adjust updates a checksum after the sum of some of its data has changed (RFC 1624 equation 3).
func adjust(sum []byte, before, after uint16) {
	if before != after {
		checksum.Put(sum, ^checksum.Combine(checksum.Combine(^binary.BigEndian.Uint16(sum), ^before), after))
	}
}
