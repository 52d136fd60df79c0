package supersegment

import (
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// This file has the form of packets on a lane that carries super-segments (SPEC.md section 22). Its functions change
// the headers in place.

const (
	// markBits are the reserved bits of a marked super-segment, whose urgent pointer holds the segment size.
	markBits = 0x0e
	// escapeBit turns the IP version into 12 or 14. A gateway takes no such packet from a host.
	escapeBit = 0x80
)

// Mark gives a result of [Plain] the form that it has on a lane. Only its bytes may be used afterwards.
func (p Packet) Mark() { setMark(p.data[p.transport:], markBits, uint16(p.size)) }

// Escape gives an ordinary IPv4 or IPv6 packet the form that it has on a lane. It changes only a packet that would be
// taken for a marked super-segment.
func Escape(packet []byte) {
	if _, isMarked := parseMarked(packet); isMarked {
		packet[0] |= escapeBit
	}
}

// Restore reverses [Packet.Mark] and [Escape] for any bytes from a peer. It reports whether they are a super-segment.
func Restore(packet []byte) (Packet, bool) {
	if len(packet) > 0 && packet[0]&escapeBit != 0 {
		unescape(packet)
		return Packet{}, false
	}

	p, isMarked := parseMarked(packet)
	if isMarked {
		setMark(packet[p.transport:], 0, 0)
	}
	return p, isMarked
}

// unescape clears the escape bit, if Escape can have set it.
func unescape(packet []byte) {
	packet[0] &^= escapeBit
	if _, isMarked := parseMarked(packet); !isMarked {
		packet[0] |= escapeBit
	}
}

// CountMarked returns the Count of the hosts' packets that a packet on a lane stands for.
func CountMarked(packet []byte) Count {
	if p, isMarked := parseMarked(packet); isMarked {
		return p.Count()
	}
	return Single(packet)
}

// parseMarked reports false unless Mark can have produced a packet. It ignores the checksums.
func parseMarked(packet []byte) (Packet, bool) {
	tcp := plainTCP(packet)
	if tcp == nil || tcp[header.TCPDataOffset]&reservedBits != markBits {
		return Packet{}, false
	}
	return newPlain(packet, tcp, int(tcp.UrgentPointer()))
}

// setMark replaces the reserved bits and the urgent pointer, and adjusts the checksum (RFC 1624 equation 3).
func setMark(tcp header.TCP, reserved uint8, urgent uint16) {
	before := checksum.Combine(uint16(tcp[header.TCPDataOffset]&reservedBits)<<8, tcp.UrgentPointer())
	after := checksum.Combine(uint16(reserved)<<8, urgent)

	tcp[header.TCPDataOffset] = tcp[header.TCPDataOffset]&^reservedBits | reserved
	tcp.SetUrgentPointer(urgent)
	tcp.SetChecksum(^checksum.Combine(checksum.Combine(^tcp.Checksum(), ^before), after))
}
