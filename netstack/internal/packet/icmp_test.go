package packet

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"

	"sheaf/netstack/internal/nettest"
	"sheaf/parsers/ip"
)

func TestUnreachable(t *testing.T) {
	tests := []struct {
		name   string
		from   netip.Addr
		packet []byte
		reason Unreachable
		code   byte
		quoted int
	}{
		{"v4 host", nettest.Gateway4, nettest.Segment{Payload: make([]byte, 10)}.Bytes(), NoHost, 1, 50},
		{"v4 route", nettest.Gateway4, nettest.Segment{}.Bytes(), NoRoute, 0, 40},
		{"v4 long", nettest.Gateway4, nettest.Segment{Payload: make([]byte, 1400)}.Bytes(), NoHost, 1, 576 - 28},
		{"v4 ping", nettest.Gateway4, nettest.ICMP(nettest.Client4, nettest.Server4, 8, make([]byte, 60)), NoHost, 1, 84},
		{"v4 first fragment", nettest.Gateway4, nettest.Segment{More: true, Payload: make([]byte, 16)}.Bytes(), NoHost, 1, 56},
		{"v4 port", nettest.Gateway4, nettest.Segment{}.Bytes(), NoPort, 3, 40},
		{"v4 prohibited", nettest.Gateway4, nettest.Segment{}.Bytes(), Prohibited, 13, 40},
		{"v6 host", nettest.Gateway6, nettest.Segment{Src: nettest.Client6, Dst: nettest.Server6, Payload: make([]byte, 10)}.Bytes(), NoHost, 3, 70},
		{"v6 port", nettest.Gateway6, nettest.Segment{Src: nettest.Client6, Dst: nettest.Server6}.Bytes(), NoPort, 4, 60},
		{"v6 prohibited", nettest.Gateway6, nettest.Segment{Src: nettest.Client6, Dst: nettest.Server6}.Bytes(), Prohibited, 1, 60},
		{"v6 route", nettest.Gateway6, nettest.Segment{Src: nettest.Client6, Dst: nettest.Server6}.Bytes(), NoRoute, 0, 60},
		{"v6 long", nettest.Gateway6, nettest.Segment{Src: nettest.Client6, Dst: nettest.Server6, Payload: make([]byte, 1401)}.Bytes(), NoHost, 3, 1280 - 48},
		{"v6 ping", nettest.Gateway6, nettest.ICMP(nettest.Client6, nettest.Server6, 128, make([]byte, 60)), NoHost, 3, 104},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			before := bytes.Clone(tt.packet)
			dst := []byte("head")
			out := AppendUnreachable(dst, tt.packet, tt.reason, tt.from)
			if !bytes.HasPrefix(out, dst) || !bytes.Equal(before, tt.packet) {
				t.Fatal("buffer before or packet quoted changed")
			}
			kind, code, quote := nettest.ReadICMP(t, out[len(dst):], tt.from)
			if want := map[bool]byte{true: 3, false: 1}[tt.from.Is4()]; kind != want || code != tt.code {
				t.Errorf("type %d code %d, want %d and %d", kind, code, want, tt.code)
			}
			if len(quote) != tt.quoted || !bytes.HasPrefix(tt.packet, quote) {
				t.Errorf("quoted %d bytes, want %d of the packet", len(quote), tt.quoted)
			}
		})
	}
}

// The "too big" error has the MTU at the offsets that RFC 1191 and RFC 4443 define.
func TestTooBig(t *testing.T) {
	for _, tt := range []struct {
		from       netip.Addr
		packet     []byte
		kind, code byte
		rest       []byte
	}{
		{nettest.Gateway4, nettest.Segment{Payload: make([]byte, 1400)}.Bytes(), 3, 4, []byte{0, 0, 0x05, 0x14}},
		{nettest.Gateway6, nettest.Segment{Src: nettest.Client6, Dst: nettest.Server6, Payload: make([]byte, 1400)}.Bytes(), 2, 0, []byte{0, 0, 0x05, 0x14}},
	} {
		out := AppendTooBig(nil, tt.packet, 1300, tt.from)
		kind, code, quote := nettest.ReadICMP(t, out, tt.from)
		at := len(out) - len(quote) - 4
		if kind != tt.kind || code != tt.code || !bytes.HasPrefix(tt.packet, quote) || !bytes.Equal(out[at:at+4], tt.rest) {
			t.Errorf("from %v: type %d code %d, % x", tt.from, kind, code, out[at:at+4])
		}
	}
	if AppendTooBig(nil, nettest.ICMP(nettest.Client4, nettest.Server4, 3, make([]byte, 60)), 1300, nettest.Gateway4) != nil {
		t.Error("an ICMP error is answered")
	}
}

func TestNoICMP(t *testing.T) {
	addr := netip.MustParseAddr
	v4 := func(src, dst string) []byte { return nettest.Segment{Src: addr(src), Dst: addr(dst)}.Bytes() }
	v6 := func(src, dst string) []byte { return nettest.Segment{Src: addr(src), Dst: addr(dst)}.Bytes() }
	// fragment6 returns an IPv6 fragment. The offset is in units of 8 bytes.
	fragment6 := func(offset uint16) []byte {
		p := v6("fd01::7", "fd02::10")
		f := []byte{ip.TCP, 0, byte(offset >> 5), byte(offset<<3) | 1, 0, 0, 0, 1}
		p[6] = 44
		p = append(p[:40:40], append(f, p[40:]...)...)
		binary.BigEndian.PutUint16(p[4:], uint16(len(p)-40))
		return p
	}
	if AppendUnreachable(nil, fragment6(0), NoHost, nettest.Gateway6) == nil {
		t.Error("the first fragment of an IPv6 packet is to be answered")
	}
	// What is authenticated (RFC 4302), here an ICMP message of a type.
	authenticated := func(kind byte) []byte {
		p := nettest.ICMP(nettest.Client6, nettest.Server6, kind, make([]byte, 40))
		p[6] = 51
		p = slices.Concat(p[:40], []byte{ip.ICMPv6, 4}, make([]byte, 22), p[40:])
		binary.BigEndian.PutUint16(p[4:], uint16(len(p)-40))
		return p
	}
	if AppendUnreachable(nil, authenticated(128), NoHost, nettest.Gateway6) == nil {
		t.Error("a ping with an authentication header is to be answered")
	}
	chain := bytes.Repeat([]byte{60, 0, 0, 0, 0, 0, 0, 0}, 20)
	endless := append(v6("fd01::7", "fd02::10")[:40:40], chain...)
	endless[6] = 60
	tests := []struct {
		name   string
		packet []byte
		from   netip.Addr
	}{
		{"empty", nil, nettest.Gateway4},
		{"short", v4("10.1.0.7", "10.2.0.10")[:19], nettest.Gateway4},
		{"header length beyond the packet", append([]byte{0x4F}, make([]byte, 25)...), nettest.Gateway4},
		{"v6 short", v6("fd01::7", "fd02::10")[:39], nettest.Gateway6},
		{"v6 extension short", fragment6(0)[:44], nettest.Gateway6},
		{"v6 extensions without end", endless, nettest.Gateway6},
		{"version 5", append([]byte{0x55}, make([]byte, 60)...), nettest.Gateway4},
		{"other family", v4("10.1.0.7", "10.2.0.10"), nettest.Gateway6},
		{"no router", v4("10.1.0.7", "10.2.0.10"), netip.Addr{}},
		{"later fragment", nettest.Segment{Offset: 8}.Bytes(), nettest.Gateway4},
		{"v6 later fragment", fragment6(1), nettest.Gateway6},
		{"from nobody", v4("0.0.0.0", "10.2.0.10"), nettest.Gateway4},
		{"from multicast", v4("224.0.0.1", "10.2.0.10"), nettest.Gateway4},
		{"from loopback", v4("127.0.0.1", "10.2.0.10"), nettest.Gateway4},
		{"from broadcast", v4("255.255.255.255", "10.2.0.10"), nettest.Gateway4},
		{"to multicast", v4("10.1.0.7", "239.1.1.1"), nettest.Gateway4},
		{"to broadcast", v4("10.1.0.7", "255.255.255.255"), nettest.Gateway4},
		{"v6 from nobody", v6("::", "fd02::10"), nettest.Gateway6},
		{"v6 from multicast", v6("ff02::1", "fd02::10"), nettest.Gateway6},
		{"v6 to multicast", v6("fd01::7", "ff0e::1"), nettest.Gateway6},
		{"ICMP unreachable", nettest.ICMP(nettest.Client4, nettest.Server4, 3, make([]byte, 40)), nettest.Gateway4},
		{"ICMP redirect", nettest.ICMP(nettest.Client4, nettest.Server4, 5, make([]byte, 40)), nettest.Gateway4},
		{"ICMP without type", nettest.ICMP(nettest.Client4, nettest.Server4, 8, nil)[:20], nettest.Gateway4},
		{"ICMPv6 too big", nettest.ICMP(nettest.Client6, nettest.Server6, 2, make([]byte, 40)), nettest.Gateway6},
		{"ICMPv6 redirect", nettest.ICMP(nettest.Client6, nettest.Server6, 137, make([]byte, 40)), nettest.Gateway6},
		{"ICMPv6 too big, authenticated", authenticated(2), nettest.Gateway6},
		{"hop-by-hop in the second place", append(append(v6("fd01::7", "fd02::10")[:6:6], append([]byte{60}, endless[7:40]...)...), 0, 0, 0, 0, 0, 0, 0, 0, ip.TCP, 0, 0, 0, 0, 0, 0, 0), nettest.Gateway6},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if out := AppendUnreachable([]byte("head"), tt.packet, NoHost, tt.from); out != nil {
				t.Errorf("answered with % x", out)
			}
		})
	}
	if AppendUnreachable(nil, v4("10.1.0.7", "10.2.0.10"), 200, nettest.Gateway4) != nil {
		t.Error("answered for an unknown reason")
	}
}

// icmpError makes an ICMP error with nothing between its header and the quote.
func icmpError(src, dst netip.Addr, kind byte, quote []byte) []byte {
	return nettest.ICMP(src, dst, kind, append(make([]byte, 4), quote...))
}

func TestQuoted(t *testing.T) {
	router4, router6 := netip.MustParseAddr("172.16.2.2"), netip.MustParseAddr("fd00:16::2")
	segment4, segment6 := nettest.Segment{Payload: make([]byte, 1400)}.Bytes(), nettest.Segment{Src: nettest.Client6, Dst: nettest.Server6, Payload: make([]byte, 1100)}.Bytes()
	options4 := append([]byte{0x46}, segment4[1:20]...)
	options4 = append(append(options4, 1, 1, 1, 0), segment4[20:]...)
	fragment6 := func(offset uint16, next byte) []byte {
		return append(append(append(segment6[:6:6], 44), segment6[7:40]...), next, 0, byte(offset>>5), byte(offset<<3)|1, 0, 0, 0, 1, 1, 2, 3, 4, 5, 6, 7, 8)
	}
	extensions := append(segment4[:128:128], 0x20, 0, 0xDF, 0xFF, 0, 8, 1, 1, 0, 0, 0, 0) // RFC 4884: behind 128 bytes of the quote
	ping4, ping6 := nettest.ICMP(nettest.Client4, nettest.Server4, 8, make([]byte, 60)), nettest.ICMP(nettest.Client6, nettest.Server6, 128, make([]byte, 60))
	loop, group := netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("224.0.0.1")
	tests := []struct {
		name   string
		packet []byte
		ok     bool
	}{
		{"too big", icmpError(router4, nettest.Client4, 3, segment4[:548]), true},
		{"the least quote", icmpError(router4, nettest.Client4, 3, segment4[:28]), true},
		{"time exceeded", icmpError(router4, nettest.Client4, 11, segment4[:28]), true},
		{"parameter problem", icmpError(router4, nettest.Client4, 12, segment4[:28]), true},
		{"about a ping", icmpError(router4, nettest.Client4, 11, ping4), true},
		{"about a first fragment", icmpError(router4, nettest.Client4, 3, nettest.Segment{More: true, Payload: make([]byte, 16)}.Bytes()), true},
		{"IP options quoted", icmpError(router4, nettest.Client4, 3, options4[:60]), true},
		{"extensions", icmpError(router4, nettest.Client4, 11, extensions), true},
		{"v6 unreachable", icmpError(router6, nettest.Client6, 1, segment6), true},
		{"v6 too big", icmpError(router6, nettest.Client6, 2, segment6), true},
		{"v6 time exceeded", icmpError(router6, nettest.Client6, 3, segment6), true},
		{"v6 parameter problem", icmpError(router6, nettest.Client6, 4, segment6[:48]), true},
		{"v6 about a ping", icmpError(router6, nettest.Client6, 3, ping6), true},
		{"v6 about a first fragment", icmpError(router6, nettest.Client6, 2, fragment6(0, ip.TCP)), true},
		{"v6 about a later fragment", icmpError(router6, nettest.Client6, 2, fragment6(1, ip.ICMPv6)), true}, // RFC 4443 has no rule against it

		{"nothing", nil, false},
		{"no error", segment4, false},
		{"a ping", ping4, false},
		{"v6 ping", ping6, false},
		{"redirect", icmpError(router4, nettest.Client4, 5, segment4[:28]), false},
		{"source quench", icmpError(router4, nettest.Client4, 4, segment4[:28]), false},
		{"v6 type 0", icmpError(router6, nettest.Client6, 0, segment6), false},
		{"v6 type 5", icmpError(router6, nettest.Client6, 5, segment6), false},
		{"v6 redirect", icmpError(router6, nettest.Client6, 137, segment6), false},
		{"no ICMP header", nettest.ICMP(router4, nettest.Client4, 3, nil)[:24], false},
		{"no quote", icmpError(router4, nettest.Client4, 3, nil), false},
		{"quote ends in its header", icmpError(router4, nettest.Client4, 3, segment4[:19]), false},
		{"quote ends in its options", icmpError(router4, nettest.Client4, 3, options4[:23]), false},
		{"quoted header too short", icmpError(router4, nettest.Client4, 3, append([]byte{0x44}, segment4[1:40]...)), false},
		{"v6 quote ends in its header", icmpError(router6, nettest.Client6, 1, segment6[:39]), false},
		{"v6 quote ends in its extensions", icmpError(router6, nettest.Client6, 1, fragment6(0, ip.TCP)[:44]), false},
		{"sent to another than the quoted source", icmpError(router4, nettest.Server4, 3, segment4[:28]), false},
		{"v6 sent to another", icmpError(router6, nettest.Server6, 1, segment6), false},
		{"about an error", icmpError(router4, nettest.Client4, 3, icmpError(nettest.Client4, nettest.Server4, 11, segment4[:28])), false},
		{"v6 about an error", icmpError(router6, nettest.Client6, 1, icmpError(nettest.Client6, nettest.Server6, 3, segment6)), false},
		{"about a redirect", icmpError(router6, nettest.Client6, 1, icmpError(nettest.Client6, nettest.Server6, 137, segment6)), false},
		{"about what may be an error", icmpError(router4, nettest.Client4, 3, ping4[:20]), false},
		{"about a later fragment", icmpError(router4, nettest.Client4, 3, nettest.Segment{Offset: 8}.Bytes()), false},
		{"about IPv6", icmpError(router4, nettest.Client4, 3, segment6), false},
		{"from loopback", icmpError(loop, nettest.Client4, 3, segment4[:28]), false},
		{"from a group", icmpError(group, nettest.Client4, 3, segment4[:28]), false},
		{"to loopback", icmpError(router4, loop, 3, nettest.Segment{Src: loop, Dst: nettest.Server4}.Bytes()), false},
		{"to a group", icmpError(router4, group, 3, nettest.Segment{Src: group, Dst: nettest.Server4}.Bytes()), false},
	}
	for _, tt := range tests {
		src, dst, ok := Quoted(tt.packet)
		want4, want6 := src == nettest.Client4 && dst == nettest.Server4, src == nettest.Client6 && dst == nettest.Server6
		if ok != tt.ok || ok && !want4 && !want6 {
			t.Errorf("%s: %v to %v, %v", tt.name, src, dst, ok)
		}
	}
	later := icmpError(router4, nettest.Client4, 3, segment4[:28])
	later[7] = 1
	if _, _, ok := Quoted(later); ok {
		t.Error("a later fragment was read as an error")
	}
}

func FuzzICMP(f *testing.F) {
	f.Add(nettest.Segment{Payload: make([]byte, 30)}.Bytes())
	f.Add(nettest.Segment{Src: nettest.Client6, Dst: nettest.Server6}.Bytes())
	f.Add(nettest.ICMP(nettest.Client6, nettest.Server6, 128, make([]byte, 20)))
	f.Add(icmpError(nettest.Gateway4, nettest.Client4, 3, nettest.Segment{}.Bytes()))
	f.Add(icmpError(nettest.Gateway6, nettest.Client6, 2, nettest.Segment{Src: nettest.Client6, Dst: nettest.Server6}.Bytes()))
	f.Fuzz(func(t *testing.T, packet []byte) {
		Quoted(packet)
		for _, from := range []netip.Addr{nettest.Gateway4, nettest.Gateway6} {
			b := AppendUnreachable(nil, packet, NoHost, from)
			if b == nil {
				continue
			}
			var h ip.Header
			_ = h.Parse(packet)
			if src, dst, ok := Quoted(b); (src != h.Src() || dst != h.Dst() || !ok) && len(packet) <= maxICMPv4-ip.MinIPv4-lenICMP {
				t.Errorf("quotes %v to %v, %v; want %v to %v", src, dst, ok, h.Src(), h.Dst())
			}
		}
	})
}
