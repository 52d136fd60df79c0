package stream

import (
	"net/netip"

	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/splitmark"
)

const (
	flagSYN = header.TCPFlagSyn
	flagACK = header.TCPFlagAck
	flagFIN = header.TCPFlagFin
	flagRST = header.TCPFlagRst
	// flagPSH has two meanings. On a SYN, the opener waits for the outcome. On a heartbeat, the receiver must send
	// all waiting bytes.
	flagPSH = header.TCPFlagPsh
	// flagURG marks a segment that has a hint in place of the credit.
	flagURG = header.TCPFlagUrg
	// flagECE marks a SYN that announces a ClientTLS.
	flagECE = header.TCPFlagEce
	flagCWR = header.TCPFlagCwr

	// flagsRefusal marks the only segment of a refused stream. Its credit field carries the outcome.
	flagsRefusal = flagSYN | flagACK | flagRST
	// flagsLost marks a segment that names a connection of an earlier session.
	flagsLost = flagFIN | flagRST
	// flagsClientTLS marks the segment whose payload is a ClientTLS.
	flagsClientTLS = flagACK | flagECE
	// flagsExchange marks a question or an answer. Its credit field carries the message's number.
	flagsExchange = flagACK | flagCWR

	// hopLimit6 is the offset of the hop limit in an IPv6 header (RFC 8200 section 3).
	hopLimit6 = 7
)

// A Key identifies a stream by the addresses of its two hosts, as they appear on the link. Local is
// the host at this end.
type Key struct{ Local, Remote netip.AddrPort }

// heartbeatKey has the addresses of a heartbeat, which belongs to no stream.
var heartbeatKey = Key{netip.AddrPortFrom(netip.IPv4Unspecified(), 1), netip.AddrPortFrom(netip.IPv4Unspecified(), 1)}

// A Segment is a part of a stream, in the form of a TCP segment without options whose IP packet has
// a hop limit of zero. No host may send such a packet (RFC 1122 section 3.2.1.7).
type Segment struct {
	Key Key // Key is from the viewpoint of the session that holds the Segment.

	flags    header.TCPFlags
	seq, ack uint32
	credit   uint16 // credit is the sender's receive limit in units of creditUnit, modulo 2^16.
	payload  []byte // payload is borrowed from the packet.
}

// IsHeartbeat reports whether the segment belongs to no stream.
func (g *Segment) IsHeartbeat() bool { return g.Key == heartbeatKey }

// opens reports whether the segment is the first of a stream.
func (g *Segment) opens() bool { return g.flags&^(flagPSH|flagECE) == flagSYN }

// IsLost reports whether the segment names a connection that ended with an earlier session, and
// whose host at this end may not know that yet. It belongs to no stream.
func (g *Segment) IsLost() bool { return g.flags == flagsLost }

// IsSegment reports whether a valid IP packet has the hop limit of a segment.
func IsSegment(packet []byte) bool { return splitmark.IsSegment(packet) }

// RidesAlong reports whether a packet is a hint, a ClientTLS or a statement, which wait
// for a frame that is sent anyway.
func RidesAlong(packet []byte) bool {
	var g Segment
	return g.Parse(packet) && (g.flags&flagURG != 0 || g.flags == flagsClientTLS || g.Key == statementKey)
}

// Parse reports whether a packet from the peer is a segment. The segment borrows the packet.
// Checksums are not verified, because the frame's digest has covered the packet.
func (g *Segment) Parse(packet []byte) bool {
	var src, dst netip.Addr
	var tcp header.TCP
	switch n := len(packet); {
	case n >= header.IPv4MinimumSize+header.TCPMinimumSize && packet[0] == 0x45:
		h := header.IPv4(packet)
		if h.TTL() != 0 || h.TransportProtocol() != header.TCPProtocolNumber || h.More() || h.FragmentOffset() != 0 {
			return false
		}
		src = netip.AddrFrom4([4]byte(h.SourceAddressSlice()))
		dst = netip.AddrFrom4([4]byte(h.DestinationAddressSlice()))
		tcp = packet[header.IPv4MinimumSize:]
	case n >= header.IPv6MinimumSize+header.TCPMinimumSize && packet[0]>>4 == header.IPv6Version:
		h := header.IPv6(packet)
		if packet[hopLimit6] != 0 || h.NextHeader() != uint8(header.TCPProtocolNumber) {
			return false
		}
		src = netip.AddrFrom16([16]byte(h.SourceAddressSlice()))
		dst = netip.AddrFrom16([16]byte(h.DestinationAddressSlice()))
		tcp = packet[header.IPv6MinimumSize:]
	default:
		return false
	}
	if tcp.DataOffset() != header.TCPMinimumSize {
		return false
	}
	*g = Segment{
		Key: Key{
			Local:  netip.AddrPortFrom(dst, tcp.DestinationPort()),
			Remote: netip.AddrPortFrom(src, tcp.SourcePort()),
		},
		flags: tcp.Flags(), seq: tcp.SequenceNumber(), ack: tcp.AckNumber(), credit: tcp.WindowSize(),
		payload: tcp[header.TCPMinimumSize:],
	}
	return true
}

// appendSegment appends the packet that carries g to the peer. Its checksums are correct, because
// that is what the codec predicts.
func appendSegment(dst []byte, g *Segment) []byte {
	from, to := g.Key.Local.Addr(), g.Key.Remote.Addr()
	length := header.TCPMinimumSize + len(g.payload)
	start := len(dst)
	if from.Is4() {
		dst = append(dst, make([]byte, header.IPv4MinimumSize)...)
		h := header.IPv4(dst[start:])
		h.Encode(&header.IPv4Fields{
			TotalLength: uint16(header.IPv4MinimumSize + length),
			Protocol:    uint8(header.TCPProtocolNumber),
			SrcAddr:     from,
			DstAddr:     to,
		})
		h.SetChecksum(^h.CalculateChecksum())
	} else {
		dst = append(dst, make([]byte, header.IPv6MinimumSize)...)
		header.IPv6(dst[start:]).Encode(&header.IPv6Fields{
			PayloadLength: uint16(length), TransportProtocol: header.TCPProtocolNumber, SrcAddr: from, DstAddr: to,
		})
	}
	start = len(dst)
	dst = append(append(dst, make([]byte, header.TCPMinimumSize)...), g.payload...)
	tcp := header.TCP(dst[start:])
	tcp.Encode(&header.TCPFields{
		SrcPort: g.Key.Local.Port(), DstPort: g.Key.Remote.Port(), SeqNum: g.seq, AckNum: g.ack,
		DataOffset: header.TCPMinimumSize, Flags: g.flags, WindowSize: g.credit,
	})
	tcp.SetChecksum(^checksum.Checksum(tcp,
		header.PseudoHeaderChecksum(header.TCPProtocolNumber, from, to, uint16(length))))
	return dst
}

// The initial sequence number of an opened stream is its serial number times isnFactor, modulo
// 2^32. That keeps consecutive streams between the same ports far apart in sequence space.
const (
	isnFactor  uint32 = 0x9e3779b1
	isnInverse uint32 = 0x0e8b2f51
)

// unwrap returns the position nearest to near whose low 32 bits are n.
func unwrap(n uint32, near int64) int64 { return near + int64(int32(n-uint32(near))) }
