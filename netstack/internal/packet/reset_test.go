package packet

import (
	"net/netip"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/parsers/ip"
)

// A reset has the given addresses, ports and sequence number, no other flag, and valid checksums.
func TestAppendReset(t *testing.T) {
	for _, tt := range []struct{ from, to string }{
		{"10.2.0.10:1883", "10.1.0.7:40000"},
		{"[fd02::10]:1883", "[fd01::7]:40000"},
	} {
		from, to := netip.MustParseAddrPort(tt.from), netip.MustParseAddrPort(tt.to)
		before := []byte("before")
		b := AppendReset(before, from, to, 0xfffffffe)
		if string(b[:len(before)]) != "before" {
			t.Errorf("%s: the buffer begins with %q, want its earlier bytes", tt.from, b[:len(before)])
		}
		p := b[len(before):]
		var h ip.Header
		if h.Parse(p) != nil || h.Src() != from.Addr() || h.Dst() != to.Addr() || h.Proto != ip.TCP || h.Fragment != ip.Whole {
			t.Fatalf("%s: the packet is % x, want an unfragmented TCP packet between the two addresses", tt.from, p)
		}
		if from.Addr().Is4() && !header.IPv4(p).IsChecksumValid() {
			t.Errorf("%s: IP checksum", tt.from)
		}
		s := header.TCP(p[len(p)-header.TCPMinimumSize:])
		src, dst := h.Src(), h.Dst()
		if s.SourcePort() != from.Port() || s.DestinationPort() != to.Port() || s.SequenceNumber() != 0xfffffffe ||
			s.Flags() != header.TCPFlagRst || !s.IsChecksumValid(src, dst, 0, 0) {
			t.Errorf("%s: the packet is % x, want a bare reset with the given ports and sequence number, and a valid checksum", tt.from, p)
		}
	}
}
