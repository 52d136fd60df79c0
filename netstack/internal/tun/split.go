//go:build linux

package tun

import (
	"encoding/binary"

	"golang.org/x/sys/unix"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/parsers/ip"
)

// udpChecksumAt is the offset of the checksum in a UDP header.
const udpChecksumAt = 6

// A splitter turns one read from an interface with offloads into the packets that a network card
// would send (virtio 1.2 section 5.1.6.2). The read begins with a struct virtio_net_hdr:
//
//	0      1         2        4         6           8            10
//	flags  gso_type  hdr_len  gso_size  csum_start  csum_offset  the packet
type splitter struct {
	rest    []byte    // rest is the remaining payload, borrowed until it is empty.
	headers []byte    // Each piece repeats headers. It is nil if rest is a complete packet.
	ip      ip.Header // ip is parsed from headers.
	size    int       // size is the payload length of a piece.
	pieces  int       // pieces counts the packets produced.
}

// load starts splitting a read, which it may modify. It reports false if the virtio header does
// not match the packet.
func (s *splitter) load(read []byte) bool {
	*s = splitter{}
	if len(read) <= vnetHeader {
		return false
	}

	field := func(at int) int { return int(binary.NativeEndian.Uint16(read[at:])) }
	flags := read[0]
	kind := read[1]
	p := read[vnetHeader:]

	if kind == unix.VIRTIO_NET_HDR_GSO_NONE {
		if flags&unix.VIRTIO_NET_HDR_F_NEEDS_CSUM != 0 {
			start := field(6)
			at := field(8)
			if start+at+checksum.Size > len(p) {
				return false
			}
			finishChecksum(p[start:], at)
		}
		s.rest = p
		return true
	}

	s.size = field(4)
	if s.size == 0 || s.ip.Parse(p) != nil {
		return false
	}
	n := transportHeader(kind, &s.ip) // The header's hdr_len is only a hint.
	if n == 0 || s.ip.Len+n >= len(p) {
		return false
	}

	s.headers = p[:s.ip.Len+n]
	s.rest = p[s.ip.Len+n:]
	return true
}

// transportHeader returns the length of a super-segment's TCP or UDP header, or 0 if the protocol does not match
// the gso_type kind.
func transportHeader(kind uint8, h *ip.Header) int {
	switch kind {
	case unix.VIRTIO_NET_HDR_GSO_UDP_L4:
		if h.Proto == ip.UDP {
			return header.UDPMinimumSize
		}
	case unix.VIRTIO_NET_HDR_GSO_TCPV4, unix.VIRTIO_NET_HDR_GSO_TCPV6:
		if tcp := header.TCP(h.Payload()); h.Proto == ip.TCP && len(tcp) >= minTCP && tcp.DataOffset() >= minTCP {
			return int(tcp.DataOffset())
		}
	}
	return 0
}

// more reports whether next has another packet to return.
func (s *splitter) more() bool { return len(s.rest) > 0 }

// next writes a packet to dst, which has room for packet.MaxSize bytes, and returns its length.
func (s *splitter) next(dst []byte) int {
	if s.headers == nil {
		n := copy(dst, s.rest)
		s.rest = nil
		return n
	}

	n := min(s.size, len(s.rest))
	p := append(append(dst[:0], s.headers...), s.rest[:n]...)
	s.rest = s.rest[n:]

	var addresses []byte
	if s.ip.Version == 4 {
		h := header.IPv4(p)
		h.SetTotalLength(uint16(len(p)))
		h.SetID(h.ID() + uint16(s.pieces))
		h.SetChecksum(0)
		h.SetChecksum(^h.CalculateChecksum())
		addresses = p[12:ip.MinIPv4]
	} else {
		header.IPv6(p).SetPayloadLength(uint16(len(p) - ip.MinIPv6))
		addresses = p[8:ip.MinIPv6]
	}

	segment := p[s.ip.Len:]
	at := udpChecksumAt
	if s.ip.Proto == ip.UDP {
		header.UDP(segment).SetLength(uint16(len(segment)))
	} else {
		h := header.TCP(segment)
		h.SetSequenceNumber(h.SequenceNumber() + uint32(s.pieces*s.size))
		if s.more() { // FIN and PSH belong only to the last piece.
			h.SetFlags(uint8(h.Flags() &^ (header.TCPFlagFin | header.TCPFlagPsh)))
		}
		at = header.TCPChecksumOffset
	}

	checksum.Put(segment[at:], checksum.Checksum(addresses, checksum.Combine(uint16(s.ip.Proto), uint16(len(segment)))))
	finishChecksum(segment, at)

	s.pieces++
	return len(p)
}

// finishChecksum completes a checksum field that holds the sum of the pseudo-header.
func finishChecksum(segment []byte, at int) {
	sum := ^checksum.Checksum(segment, 0)
	if sum == 0 && at == udpChecksumAt {
		sum = 0xFFFF // Zero would mean that there is no checksum (RFC 768).
	}
	checksum.Put(segment[at:], sum)
}
