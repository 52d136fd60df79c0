package msglog

import (
	"encoding/binary"
	"net/netip"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// These are the values of Linux on Ethernet, with TCP timestamps.
const (
	mss           = 1448
	initialWindow = 64240
	scaledWindow  = 502
	ttl           = 64
)

// An endpoint is the TCP state of one end of a connection. Its segments arrive immediately.
type endpoint struct {
	peer     *endpoint
	addr     netip.Addr
	port     uint16
	id       uint16 // id is the next IPv4 identification.
	seq      uint32
	unacked  int // unacked counts the bytes received since the last segment was sent.
	tsOffset uint32
	tsRecent uint32
}

// segment builds the endpoint's next packet, which the caller owns, and updates both ends.
func (e *endpoint) segment(now time.Time, flags header.TCPFlags, payload []byte) []byte {
	tsVal := e.tsOffset + uint32(now.UnixMilli())
	syn := flags.Contains(header.TCPFlagSyn)
	options := tcpOptions(syn, tsVal, e.tsRecent)
	fields := header.TCPFields{
		SrcPort: e.port, DstPort: e.peer.port, SeqNum: e.seq, Flags: flags,
		DataOffset: uint8(header.TCPMinimumSize + len(options)), WindowSize: scaledWindow,
	}
	if flags.Contains(header.TCPFlagAck) {
		fields.AckNum = e.peer.seq
	}
	if syn {
		fields.WindowSize = initialWindow
		e.seq++
	}
	const headers = header.IPv4MinimumSize + header.TCPMinimumSize
	packet := append(append(make([]byte, headers, headers+len(options)+len(payload)), options...), payload...)
	ip := header.IPv4(packet)
	tcp := header.TCP(packet[header.IPv4MinimumSize:])
	ip.Encode(&header.IPv4Fields{
		TotalLength: uint16(len(packet)), ID: e.id, Flags: header.IPv4FlagDontFragment, TTL: ttl,
		Protocol: uint8(header.TCPProtocolNumber), SrcAddr: e.addr, DstAddr: e.peer.addr,
	})
	ip.SetChecksum(^ip.CalculateChecksum())
	tcp.Encode(&fields)
	tcp.SetChecksum(^checksum.Checksum(tcp,
		header.PseudoHeaderChecksum(header.TCPProtocolNumber, e.addr, e.peer.addr, uint16(len(tcp)))))

	if e.peer.unacked == 0 { // RFC 7323 section 4.3
		e.peer.tsRecent = tsVal
	}
	e.id++
	e.seq += uint32(len(payload))
	e.unacked = 0
	e.peer.unacked += len(payload)
	return packet
}

// tcpOptions returns a segment's options in the order that Linux uses.
func tcpOptions(syn bool, tsVal, tsEcr uint32) []byte {
	before, after := []byte{header.TCPOptionNOP, header.TCPOptionNOP}, []byte(nil)
	if syn {
		before = []byte{header.TCPOptionMSS, 4, 1460 >> 8, 1460 & 0xff, header.TCPOptionSACKPermitted, 2}
		after = []byte{header.TCPOptionNOP, header.TCPOptionWS, 3, 7}
	}
	b := binary.BigEndian.AppendUint32(append(before, header.TCPOptionTS, header.TCPOptionTSLength), tsVal)
	return append(binary.BigEndian.AppendUint32(b, tsEcr), after...)
}
