package split

import (
	"net/netip"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/parsers/ip"
)

func TestSequenceTableFindsKeepalives(t *testing.T) {
	var table sequenceTable
	for _, c := range []struct {
		name   string
		port   uint16
		start  uint32
		length int
		want   bool
	}{
		{"data that wraps around", 1000, 1<<32 - 5, 15, false},
		{"an ACK", 1000, 10, 0, false},
		{"a keepalive", 1000, 9, 0, true},
		{"another connection's ACK", 1001, 9, 0, false},
		{"a keepalive with a byte", 1000, 9, 1, true},
		{"a new byte", 1000, 10, 1, false},
		{"a retransmission of two bytes", 1000, 10, 2, false},
	} {
		packet := make([]byte, header.IPv4MinimumSize+header.TCPMinimumSize+c.length)
		header.IPv4(packet).Encode(&header.IPv4Fields{
			TotalLength: uint16(len(packet)), Protocol: ip.TCP,
			SrcAddr: netip.AddrFrom4([4]byte{10, 1, 0, 7}), DstAddr: netip.AddrFrom4([4]byte{10, 2, 0, 10}),
		})
		header.TCP(packet[header.IPv4MinimumSize:]).Encode(&header.TCPFields{
			SrcPort: c.port, DstPort: 4222, SeqNum: c.start, DataOffset: header.TCPMinimumSize, Flags: header.TCPFlagAck,
		})
		h := ip.Header{Packet: packet, Len: header.IPv4MinimumSize, Version: 4, Proto: ip.TCP}
		if got := table.isKeepalive(&h); got != c.want {
			t.Errorf("%s: isKeepalive = %v, want %v", c.name, got, c.want)
		}
	}
}
