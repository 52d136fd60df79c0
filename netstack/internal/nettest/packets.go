// Package nettest has the packets, namespaces and checks that the tests of netstack share.
package nettest

import (
	"net/netip"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/parsers/ip"
)

// These addresses form the test network.
var (
	Client4  = netip.MustParseAddr("10.1.0.7")
	Server4  = netip.MustParseAddr("10.2.0.10")
	Gateway4 = netip.MustParseAddr("10.99.0.2")
	Client6  = netip.MustParseAddr("fd01::7")
	Server6  = netip.MustParseAddr("fd02::10")
	Gateway6 = netip.MustParseAddr("fd99::2")
)

// A Segment describes a TCP segment for a test to send.
type Segment struct {
	Src, Dst netip.Addr
	ID       uint16 // IPv4 identification
	Flow     uint32 // IPv6 flow label
	TTL      uint8
	TOS      uint8
	More     bool   // more fragments
	Offset   uint16 // of a fragment
	NoDF     bool
	Seq, Ack uint32
	Flags    header.TCPFlags
	Window   uint16
	Options  []byte
	Payload  []byte
}

// Bytes builds the packet. By default it goes from Client4 to Server4.
func (s Segment) Bytes() []byte {
	if !s.Src.IsValid() {
		s.Src, s.Dst = Client4, Server4
	}
	if s.TTL == 0 {
		s.TTL = 64
	}
	tcpLength := header.TCPMinimumSize + len(s.Options)
	ipLength := header.IPv4MinimumSize
	if s.Src.Is6() {
		ipLength = header.IPv6MinimumSize
	}
	p := make([]byte, ipLength+tcpLength+len(s.Payload))
	src, dst := s.Src, s.Dst
	if s.Src.Is6() {
		header.IPv6(p).Encode(&header.IPv6Fields{
			TrafficClass:      s.TOS,
			FlowLabel:         s.Flow,
			PayloadLength:     uint16(len(p) - ipLength),
			TransportProtocol: header.TCPProtocolNumber,
			HopLimit:          s.TTL,
			SrcAddr:           src,
			DstAddr:           dst,
		})
	} else {
		flags := uint8(header.IPv4FlagDontFragment)
		if s.NoDF {
			flags = 0
		}
		if s.More {
			flags |= header.IPv4FlagMoreFragments
		}
		header.IPv4(p).Encode(&header.IPv4Fields{
			TOS:            s.TOS,
			TotalLength:    uint16(len(p)),
			ID:             s.ID,
			Flags:          flags,
			FragmentOffset: s.Offset,
			TTL:            s.TTL,
			Protocol:       uint8(header.TCPProtocolNumber),
			SrcAddr:        src,
			DstAddr:        dst,
		})
		header.IPv4(p).SetChecksum(^header.IPv4(p).CalculateChecksum())
	}
	t := header.TCP(p[ipLength:])
	t.Encode(&header.TCPFields{
		SrcPort:    40000,
		DstPort:    1883,
		SeqNum:     s.Seq,
		AckNum:     s.Ack,
		DataOffset: uint8(tcpLength),
		Flags:      s.Flags,
		WindowSize: s.Window,
	})
	copy(t[header.TCPMinimumSize:], s.Options)
	copy(t[tcpLength:], s.Payload)
	SetTCPChecksum(p, ipLength)
	return p
}

// SetTCPChecksum corrects the TCP checksum of a packet.
func SetTCPChecksum(p []byte, ipLength int) {
	t := header.TCP(p[ipLength:])
	t.SetChecksum(0)
	var sum uint16
	if ipLength == header.IPv6MinimumSize {
		sum = header.PseudoHeaderChecksum(header.TCPProtocolNumber,
			header.IPv6(p).SourceAddress(), header.IPv6(p).DestinationAddress(), uint16(len(t)))
	} else {
		sum = header.PseudoHeaderChecksum(header.TCPProtocolNumber,
			header.IPv4(p).SourceAddress(), header.IPv4(p).DestinationAddress(), uint16(len(t)))
	}
	t.SetChecksum(^checksum.Checksum(t, sum))
}

// ICMP makes an ICMP message of a type, in a packet from src to dst.
func ICMP(src, dst netip.Addr, kind byte, body []byte) []byte {
	message := append([]byte{kind, 0, 0, 0}, body...)
	if src.Is4() {
		p := append(make([]byte, header.IPv4MinimumSize), message...)
		header.IPv4(p).Encode(&header.IPv4Fields{
			TotalLength: uint16(len(p)),
			TTL:         64,
			Protocol:    ip.ICMP,
			SrcAddr:     src,
			DstAddr:     dst,
		})
		header.IPv4(p).SetChecksum(^header.IPv4(p).CalculateChecksum())
		i := header.ICMPv4(p[header.IPv4MinimumSize:])
		i.SetChecksum(^checksum.Checksum(i, 0))
		return p
	}
	p := append(make([]byte, header.IPv6MinimumSize), message...)
	header.IPv6(p).Encode(&header.IPv6Fields{
		PayloadLength:     uint16(len(message)),
		TransportProtocol: header.ICMPv6ProtocolNumber,
		HopLimit:          64,
		SrcAddr:           src,
		DstAddr:           dst,
	})
	i := header.ICMPv6(p[header.IPv6MinimumSize:])
	i.SetChecksum(header.ICMPv6Checksum(header.ICMPv6ChecksumParams{
		Header: i,
		Src:    header.IPv6(p).SourceAddress(),
		Dst:    header.IPv6(p).DestinationAddress(),
	}))
	return p
}

// Prefixes parses a list of prefixes.
func Prefixes(list ...string) []netip.Prefix {
	var out []netip.Prefix
	for _, p := range list {
		out = append(out, netip.MustParsePrefix(p))
	}
	return out
}

// ReadICMP validates an ICMP error to the test client, and returns its parts.
func ReadICMP(t *testing.T, p []byte, from netip.Addr) (kind, code byte, quote []byte) {
	t.Helper()
	if from.Is4() {
		h := header.IPv4(p)
		if !h.IsValid(len(p)) || !h.IsChecksumValid() || h.SourceAddress().String() != from.String() ||
			h.DestinationAddress().String() != Client4.String() {
			t.Fatalf("bad IPv4 header % x", p[:20])
		}
		if len(p) > 576 {
			t.Errorf("%d bytes", len(p))
		}
		i := header.ICMPv4(h.Payload())
		if checksum.Checksum(i, 0) != 0xFFFF {
			t.Errorf("ICMP checksum wrong")
		}
		return byte(i.Type()), byte(i.Code()), i.Payload()
	}
	h := header.IPv6(p)
	if !h.IsValid(len(p)) || h.SourceAddress().String() != from.String() ||
		h.DestinationAddress().String() != Client6.String() {
		t.Fatalf("bad IPv6 header % x", p[:40])
	}
	if len(p) > 1280 {
		t.Errorf("%d bytes", len(p))
	}
	i := header.ICMPv6(h.Payload())
	got := i.Checksum()
	i.SetChecksum(0)
	if want := header.ICMPv6Checksum(header.ICMPv6ChecksumParams{
		Header: i,
		Src:    h.SourceAddress(),
		Dst:    h.DestinationAddress(),
	}); got != want {
		t.Errorf("ICMPv6 checksum %#x, want %#x", got, want)
	}
	return byte(i.Type()), byte(i.Code()), i.Payload()
}
