// Package supersegment handles the large TCP and UDP packets that a host with segmentation offload hands over. Such a
// host leaves it to the network card to cut up to 64 kB into segments (virtio 1.2 section 5.1.6.2).
//
// [Packet.AppendSegment] does the card's work. A gateway calls it when it reads a super-segment, unless that is a plain
// run of TCP data for a fast lane. Such a super-segment stays whole, and is cut by the far kernel or the far gateway.
//
// Inside a gateway, only the type [Packet] says that some bytes are a super-segment, so no host can forge one. On a lane,
// a mark in the TCP header says so, and a host's packet that looks marked is escaped (SPEC.md section 22).
package supersegment

import (
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

const (
	// MinSize is the least segment size of a plain super-segment, which therefore has at most 128 segments.
	MinSize = 512
	// MaxLen is the greatest length of a plain super-segment.
	MaxLen = 1<<16 - 1

	protoTCP = uint8(header.TCPProtocolNumber)
	protoUDP = uint8(header.UDPProtocolNumber)

	// These are offsets in the headers.
	ipv4Addresses = 12
	ipv6Addresses = 8
	udpChecksumAt = 6

	// reservedBits share a byte with TCP's data offset (RFC 9293 section 3.1).
	reservedBits = 0x0f
)

// A Packet is a super-segment. It borrows its bytes. The zero value has no segments.
type Packet struct {
	data               []byte
	proto              uint8
	transport, payload int // These are the offsets of the TCP or UDP header, and of the payload.
	size               int // size is the payload length of each segment but the last.
}

// New returns the super-segment in data, whose IP headers have been parsed and end at the offset transport. Its
// segments have size bytes of payload. New reports false unless data has a TCP or UDP header and some payload.
func New(data []byte, proto uint8, transport, size int) (Packet, bool) {
	p := Packet{data: data, proto: proto, transport: transport, size: size}
	switch tcp := header.TCP(data[transport:]); {
	case proto == protoUDP:
		p.payload = transport + header.UDPMinimumSize
	case proto == protoTCP && len(tcp) >= header.TCPMinimumSize && tcp.DataOffset() >= header.TCPMinimumSize:
		p.payload = transport + int(tcp.DataOffset())
	default:
		return Packet{}, false
	}

	if size <= 0 || p.payload >= len(data) {
		return Packet{}, false
	}
	return p, true
}

// Plain is like [New] for any bytes. It reports false unless they are a super-segment that can stay whole: TCP data for
// several segments, with a correct length field and no IP options, extension headers or fragmentation. The TCP header
// has no flags but ACK and PSH, and its reserved bits and urgent pointer are zero.
func Plain(data []byte, size int) (Packet, bool) {
	tcp := plainTCP(data)
	if tcp == nil || tcp[header.TCPDataOffset]&reservedBits != 0 || tcp.UrgentPointer() != 0 {
		return Packet{}, false
	}
	return newPlain(data, tcp, size)
}

// plainTCP returns the TCP segment in a packet whose length, IP header and flags suit [Plain], or nil.
func plainTCP(data []byte) header.TCP {
	if len(data) <= MinSize || len(data) > MaxLen {
		return nil
	}

	var tcp header.TCP
	switch v4, v6 := header.IPv4(data), header.IPv6(data); header.IPVersion(data) {
	case header.IPv4Version:
		isFragment := v4.More() || v4.FragmentOffset() != 0
		hasOptions := v4.HeaderLength() != header.IPv4MinimumSize
		if v4.Protocol() != protoTCP || int(v4.TotalLength()) != len(data) || isFragment || hasOptions {
			return nil
		}
		tcp = data[header.IPv4MinimumSize:]
	case header.IPv6Version:
		if v6.NextHeader() != protoTCP || int(v6.PayloadLength()) != len(data)-header.IPv6MinimumSize {
			return nil
		}
		tcp = data[header.IPv6MinimumSize:]
	default:
		return nil
	}

	if tcp.Flags()&^header.TCPFlagPsh != header.TCPFlagAck {
		return nil
	}
	return tcp
}

// newPlain completes [Plain] with the result of plainTCP.
func newPlain(data []byte, tcp header.TCP, size int) (Packet, bool) {
	p, ok := New(data, protoTCP, len(data)-len(tcp), size)
	if !ok || size < MinSize || len(p.Payload()) <= size {
		return Packet{}, false
	}
	return p, true
}

// Bytes returns the super-segment as one IP packet. The caller may change its addresses.
func (p Packet) Bytes() []byte { return p.data }

// Payload returns the payload of all segments.
func (p Packet) Payload() []byte { return p.data[p.payload:] }

// SegmentSize returns the payload length of each segment but the last. It is 0 for the zero Packet.
func (p Packet) SegmentSize() int { return p.size }

// TransportOffset returns the length of the IP headers.
func (p Packet) TransportOffset() int { return p.transport }

// A Count is the number and the total length of some hosts' packets.
type Count struct{ Packets, Bytes int }

// Single returns the Count of an ordinary packet.
func Single(packet []byte) Count { return Count{1, len(packet)} }

// Count returns the Count of the segments.
func (p Packet) Count() Count {
	if p.size == 0 {
		return Count{}
	}
	n := (len(p.Payload()) + p.size - 1) / p.size
	return Count{n, len(p.Payload()) + n*p.payload}
}

// AppendSegment appends the i-th segment, as a network card would send it.
func (p Packet) AppendSegment(dst []byte, i int) []byte {
	rest := p.Payload()[i*p.size:]
	start := len(dst)
	dst = append(dst, p.data[:p.payload]...)
	dst = append(dst, rest[:min(len(rest), p.size)]...)
	segment := dst[start:]

	if header.IPVersion(segment) == header.IPv4Version {
		h := header.IPv4(segment)
		h.SetTotalLength(uint16(len(segment)))
		h.SetID(h.ID() + uint16(i))
	} else {
		header.IPv6(segment).SetPayloadLength(uint16(len(segment) - header.IPv6MinimumSize))
	}

	if transport := segment[p.transport:]; p.proto == protoUDP {
		header.UDP(transport).SetLength(uint16(len(transport)))
	} else {
		h := header.TCP(transport)
		h.SetSequenceNumber(h.SequenceNumber() + uint32(i*p.size))
		if len(rest) > p.size { // FIN and PSH belong only to the last segment.
			h.SetFlags(uint8(h.Flags() &^ (header.TCPFlagFin | header.TCPFlagPsh)))
		}
	}

	p.setChecksums(segment)
	return dst
}

// SetChecksums makes the super-segment valid as one packet, which any parser or TCP stack then accepts.
func (p Packet) SetChecksums() { p.setChecksums(p.data) }

// AppendHeaders appends the headers with which a host would hand over the super-segment. Their transport checksum
// covers only the pseudo-header.
func (p Packet) AppendHeaders(dst []byte) []byte {
	dst = append(dst, p.data[:p.payload]...)
	p.beginChecksums(dst[len(dst)-p.payload:], len(p.data))
	return dst
}

// setChecksums computes the checksums of the super-segment or of one of its segments.
func (p Packet) setChecksums(packet []byte) {
	p.beginChecksums(packet, len(packet))
	FinishChecksum(packet[p.transport:], p.checksumOffset())
}

// beginChecksums sets the IPv4 header checksum in the headers of a packet of total bytes, and puts the sum of the
// pseudo-header into the transport checksum.
func (p Packet) beginChecksums(headers []byte, total int) {
	var addresses []byte
	if header.IPVersion(headers) == header.IPv4Version {
		h := header.IPv4(headers)
		h.SetChecksum(0)
		h.SetChecksum(^h.CalculateChecksum())
		addresses = headers[ipv4Addresses:header.IPv4MinimumSize]
	} else {
		addresses = headers[ipv6Addresses:header.IPv6MinimumSize]
	}

	pseudo := checksum.Checksum(addresses, checksum.Combine(uint16(p.proto), uint16(total-p.transport)))
	checksum.Put(headers[p.transport+p.checksumOffset():], pseudo)
}

func (p Packet) checksumOffset() int {
	if p.proto == protoUDP {
		return udpChecksumAt
	}
	return header.TCPChecksumOffset
}

// FinishChecksum completes the checksum at the given offset of a TCP segment or UDP datagram. The field holds the sum
// of the pseudo-header.
func FinishChecksum(transport []byte, at int) {
	sum := ^checksum.Checksum(transport, 0)
	if sum == 0 && at == udpChecksumAt {
		sum = 0xFFFF // Zero would mean that there is no checksum (RFC 768).
	}
	checksum.Put(transport[at:], sum)
}
