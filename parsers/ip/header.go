package ip

import (
	"encoding/binary"
	"net/netip"
)

// These are the IP protocol numbers that sheaf distinguishes.
const (
	ICMP   = 1
	TCP    = 6
	UDP    = 17
	ICMPv6 = 58
)

// The lengths of headers without options and extension headers, bytes.
const (
	MinIPv4 = 20
	MinIPv6 = 40
)

// A Header describes the IP headers of a packet, up to the transport header. Its methods read addresses and ports
// directly from Packet.
type Header struct {
	Packet        []byte // borrowed for as long as the Header is used; nil where Version is 0
	Len           int    // bytes of the IP header, including options or extension headers; at most len(Packet)
	Version       uint8  // 4 or 6; 0 if the packet has no complete fixed header
	Proto         uint8  // the IP protocol number of what begins at Len
	Fragment      Fragment
	Authenticated bool // the packet has an IPv6 authentication header, which Len includes
}

// A Fragment says which part of a datagram a packet is.
type Fragment uint8

const (
	Whole  Fragment = iota // an unfragmented datagram
	Atomic                 // a complete datagram that has a fragment header (RFC 6946)
	First                  // the first fragment, which has the transport header
	Later                  // any other fragment, which has no ports
)

// Part reports whether other fragments belong to the same datagram.
func (f Fragment) Part() bool { return f >= First }

// Parse parses the headers of an IP packet, which the Header borrows. It stops at the transport header or, in a
// later fragment, at the fragment's data. It does not compare the length field with len(packet), because the
// packet quoted in an ICMP error is truncated.
//
// It returns an error if the headers are truncated or malformed. If Version is not 0, then Src, Dst and Total are
// valid even after an error, so the packet can still be routed. The other fields are then 0.
func (h *Header) Parse(packet []byte) error { return h.parse(packet, false) }

// ParseShallow is like Parse, but stops after any fragment header, even an atomic one, and before an
// authentication header. The codec does not parse fragmented or authenticated data.
func (h *Header) ParseShallow(packet []byte) error { return h.parse(packet, true) }

func (h *Header) parse(b []byte, shallow bool) error {
	*h = Header{}
	switch {
	case len(b) == 0:
		return ErrShort
	case b[0]>>4 == 4:
		return h.parse4(b)
	case b[0]>>4 == 6:
		return h.parse6(b, shallow)
	}
	return ErrVersion
}

// parse4 reads an IPv4 header, RFC 791 section 3.1.
func (h *Header) parse4(b []byte) error {
	if len(b) < MinIPv4 {
		return errIPv4Short
	}
	h.Packet = b
	h.Version = 4
	length := int(b[0]&0x0f) * 4
	switch {
	case length < MinIPv4:
		return errIPv4Length
	case length > len(b):
		return errIPv4Short
	}
	h.Len = length
	h.Proto = b[9]
	h.Fragment = fragment(b[6]&0x20 != 0, binary.BigEndian.Uint16(b[6:])&0x1fff)
	return nil
}

// parse6 reads an IPv6 header, RFC 8200 section 3, and skips the extension headers.
func (h *Header) parse6(b []byte, shallow bool) error {
	if len(b) < MinIPv6 {
		return errIPv6Short
	}
	h.Packet = b
	h.Version = 6
	h.Len = MinIPv6
	h.Proto = b[6]
	err := h.walk(b, shallow)
	if err != nil {
		*h = Header{Packet: b, Version: 6}
	}
	return err
}

// Payload returns the bytes after the IP headers. It is valid only if parsing succeeded.
func (h *Header) Payload() []byte { return h.Packet[h.Len:] }

// Src returns the source address, or the zero Addr if Version is 0.
func (h *Header) Src() netip.Addr {
	switch b := h.Packet; h.Version {
	case 4:
		return netip.AddrFrom4([4]byte(b[12:16]))
	case 6:
		return netip.AddrFrom16([16]byte(b[8:24]))
	}
	return netip.Addr{}
}

// Dst returns the destination address, or the zero Addr if Version is 0. With a source route, this may not be the
// final destination (RFC 791, RFC 8200 section 4.4).
func (h *Header) Dst() netip.Addr {
	switch b := h.Packet; h.Version {
	case 4:
		return netip.AddrFrom4([4]byte(b[16:20]))
	case 6:
		return netip.AddrFrom16([16]byte(b[24:40]))
	}
	return netip.Addr{}
}

// Total returns the packet's length in bytes according to its header, or 0 if Version is 0. It is 40 for a
// jumbogram, whose real length is in an option (RFC 2675).
func (h *Header) Total() int {
	switch b := h.Packet; h.Version {
	case 4:
		return int(binary.BigEndian.Uint16(b[2:]))
	case 6:
		return MinIPv6 + int(binary.BigEndian.Uint16(b[4:]))
	}
	return 0
}

// Ports returns the TCP or UDP ports. They are 0 for other protocols, later fragments and packets that end before
// the ports.
func (h *Header) Ports() (src, dst uint16) {
	b := h.Payload()
	if (h.Proto != TCP && h.Proto != UDP) || h.Fragment == Later || len(b) < 4 {
		return 0, 0
	}
	return binary.BigEndian.Uint16(b), binary.BigEndian.Uint16(b[2:])
}

// fragment classifies a packet by its more-fragments flag and fragment offset.
func fragment(more bool, offset uint16) Fragment {
	switch {
	case offset != 0:
		return Later
	case more:
		return First
	}
	return Whole
}
