package stack

import (
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/supersegment"
	"sheaf/parsers/ip"
)

// oversize returns an arriving super-segment if it exceeds the free part of its connection's buffer, as it can when
// memory has become short since the window was offered. The segments that still fit must then be taken. Otherwise each
// retransmission would be dropped too, until the sender gives up.
func (s *Stack) oversize(h *ip.Header) (_ supersegment.Packet, isOversize bool) {
	mtu := int(s.endpoint.mtu)
	if len(h.Packet) <= mtu {
		return supersegment.Packet{}, false
	}

	// The sender's segment size does not matter, because TCP can be cut anywhere.
	whole, isPlain := supersegment.Plain(h.Packet, mtu-header.IPv6MinimumSize-header.TCPHeaderMaximumSize)
	if !isPlain {
		return supersegment.Packet{}, false
	}
	a := s.accounts.find(flowOf(h))
	return whole, a != nil && !a.hasRoomFor(int64(len(h.Packet))) && hasValidChecksums(h)
}

// inputSegments is Input for the segments of a super-segment, which get new checksums.
func (s *Stack) inputSegments(whole supersegment.Packet) {
	segment := make([]byte, 0, s.endpoint.mtu)
	for i := range whole.Count().Packets {
		s.Input([][]byte{whole.AppendSegment(segment, i)})
	}
}

// hasValidChecksums checks a TCP packet.
func hasValidChecksums(h *ip.Header) bool {
	if h.Version == 4 && !header.IPv4(h.Packet).IsChecksumValid() {
		return false
	}
	segment := h.Payload()
	pseudo := header.PseudoHeaderChecksum(header.TCPProtocolNumber, h.Src(), h.Dst(), uint16(len(segment)))
	return checksum.Checksum(segment, pseudo) == 0xffff
}
