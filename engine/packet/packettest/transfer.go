package packettest

import (
	"encoding/binary"
	"math/rand/v2"
	"net/netip"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/supersegment"
)

// SegmentSize is the payload length of the segments of a Transfer.
const SegmentSize = 1000

// Transfer returns a super-segment of n full segments, with correct checksums. The payload is random, and depends only
// on the sequence number.
func Transfer(src, dst netip.AddrPort, seq uint32, n int) supersegment.Packet {
	var seed [32]byte
	binary.BigEndian.PutUint32(seed[:], seq)
	payload := make([]byte, n*SegmentSize)
	_, _ = rand.NewChaCha8(seed).Read(payload)

	p := append(TCP(src, dst), payload...)
	at := len(p) - len(payload) - header.TCPMinimumSize
	if dst.Addr().Is4() {
		header.IPv4(p).SetTotalLength(uint16(len(p)))
	} else {
		header.IPv6(p).SetPayloadLength(uint16(len(p) - at))
	}
	header.TCP(p[at:]).SetSequenceNumber(seq)
	header.TCP(p[at:]).SetFlags(uint8(header.TCPFlagAck))

	whole, _ := supersegment.Plain(p, SegmentSize)
	whole.SetChecksums()
	return whole
}

// Segments returns the segments of a super-segment, which the caller owns.
func Segments(whole supersegment.Packet) [][]byte { return new(supersegment.Splitter).Split(whole) }

// Lookalike returns a host's packet that equals a marked super-segment of two segments.
func Lookalike(src, dst netip.AddrPort, seq uint32) []byte {
	whole := Transfer(src, dst, seq, 2)
	whole.Mark()
	return whole.Bytes()
}
