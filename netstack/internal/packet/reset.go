package packet

import (
	"net/netip"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/parsers/ip"
)

// AppendReset appends a TCP reset between two addresses of the same family. next must be the
// sequence number that the receiver expects, or it ignores the reset (RFC 5961 section 3.2).
func AppendReset(dst []byte, from, to netip.AddrPort, next uint32) []byte {
	return AppendSegment(dst, tcpip.AddrFromSlice(from.Addr().AsSlice()), tcpip.AddrFromSlice(to.Addr().AsSlice()), &header.TCPFields{
		SrcPort: from.Port(), DstPort: to.Port(), SeqNum: next, DataOffset: header.TCPMinimumSize, Flags: header.TCPFlagRst,
	})
}

// AppendSYN appends a SYN, or a SYN-ACK if ack is set, whose sequence numbers and window are zero.
func AppendSYN(dst []byte, from, to netip.AddrPort, ack bool) []byte {
	fields := header.TCPFields{SrcPort: from.Port(), DstPort: to.Port(), DataOffset: header.TCPMinimumSize, Flags: header.TCPFlagSyn}
	if ack {
		fields.Flags |= header.TCPFlagAck
	}
	return AppendSegment(dst, tcpip.AddrFromSlice(from.Addr().AsSlice()), tcpip.AddrFromSlice(to.Addr().AsSlice()), &fields)
}

// AppendSegment appends a TCP segment without options or payload.
func AppendSegment(dst []byte, from, to tcpip.Address, fields *header.TCPFields) []byte {
	n := len(dst)
	at := ip.MinIPv4
	if from.Len() == header.IPv6AddressSize {
		at = ip.MinIPv6
	}
	dst = append(dst, make([]byte, at+header.TCPMinimumSize)...)
	packet := dst[n:]
	if at == ip.MinIPv6 {
		header.IPv6(packet).Encode(&header.IPv6Fields{PayloadLength: header.TCPMinimumSize, TransportProtocol: header.TCPProtocolNumber, HopLimit: icmpTTL, SrcAddr: from, DstAddr: to})
	} else {
		v4 := header.IPv4(packet)
		v4.Encode(&header.IPv4Fields{TotalLength: uint16(len(packet)), Flags: header.IPv4FlagDontFragment, TTL: icmpTTL, Protocol: ip.TCP, SrcAddr: from, DstAddr: to})
		v4.SetChecksum(^v4.CalculateChecksum())
	}
	answer := header.TCP(packet[at:])
	answer.Encode(fields)
	sum := header.PseudoHeaderChecksum(header.TCPProtocolNumber, from, to, header.TCPMinimumSize)
	answer.SetChecksum(^checksum.Checksum(answer, sum))
	return dst
}
