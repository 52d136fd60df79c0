//go:build linux

package tun

import (
	"encoding/binary"

	"golang.org/x/sys/unix"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/supersegment"
	"sheaf/parsers/ip"
)

// A splitter turns one read from an interface with offloads into the packets that a network card
// would send (virtio 1.2 section 5.1.6.2). The read begins with a struct virtio_net_hdr:
//
//	0      1         2        4         6           8            10
//	flags  gso_type  hdr_len  gso_size  csum_start  csum_offset  the packet
type splitter struct {
	// The read is one of these two, and is borrowed until its last packet has been produced.
	single []byte
	super  supersegment.Packet

	produced, count int // These count the read's packets.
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
			supersegment.FinishChecksum(p[start:], at)
		}
		s.single = p
		s.count = 1
		return true
	}

	var h ip.Header
	if h.Parse(p) != nil || !isTypeOf(kind, h.Proto) {
		return false
	}
	super, ok := supersegment.New(p, h.Proto, h.Len, field(4)) // The header's hdr_len is only a hint.
	s.super = super
	s.count = super.Count().Packets
	return ok
}

// isTypeOf reports whether a gso_type belongs to an IP protocol.
func isTypeOf(kind, proto uint8) bool {
	switch kind {
	case unix.VIRTIO_NET_HDR_GSO_UDP_L4:
		return proto == ip.UDP
	case unix.VIRTIO_NET_HDR_GSO_TCPV4, unix.VIRTIO_NET_HDR_GSO_TCPV6:
		return proto == ip.TCP
	}
	return false
}

// more reports whether next has another packet to return.
func (s *splitter) more() bool { return s.produced < s.count }

// next writes a packet to dst, which has room for packet.MaxSize bytes, and returns its length.
func (s *splitter) next(dst []byte) int {
	s.produced++
	if s.single != nil {
		return copy(dst, s.single)
	}
	return len(s.super.AppendSegment(dst[:0], s.produced-1))
}

// takeWhole ends the splitting of a read that has just been loaded, if that is a plain super-segment for which wanted
// reports true. The result borrows the read.
func (s *splitter) takeWhole(wanted func(supersegment.Packet) bool) (supersegment.Packet, bool) {
	whole, isPlain := supersegment.Plain(s.super.Bytes(), s.super.SegmentSize())
	if !isPlain || !wanted(whole) {
		return supersegment.Packet{}, false
	}

	whole.SetChecksums()
	*s = splitter{}
	return whole, true
}

// appendOffloadHeaders appends the virtio, IP and TCP headers with which the kernel takes a plain super-segment.
func appendOffloadHeaders(dst []byte, p supersegment.Packet) []byte {
	kind := byte(unix.VIRTIO_NET_HDR_GSO_TCPV4)
	if header.IPVersion(p.Bytes()) == header.IPv6Version {
		kind = unix.VIRTIO_NET_HDR_GSO_TCPV6
	}
	headerLen := len(p.Bytes()) - len(p.Payload())

	dst = append(dst, unix.VIRTIO_NET_HDR_F_NEEDS_CSUM, kind)
	for _, field := range [...]int{headerLen, p.SegmentSize(), p.TransportOffset(), header.TCPChecksumOffset} {
		dst = binary.NativeEndian.AppendUint16(dst, uint16(field))
	}
	return p.AppendHeaders(dst)
}
