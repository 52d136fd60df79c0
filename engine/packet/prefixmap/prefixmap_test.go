package prefixmap

import (
	"bytes"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip/checksum"

	"sheaf/engine/packet/packettest"
	"sheaf/netstack"
	"sheaf/parsers/ip"
)

func testMap(t testing.TB) *Map {
	m := new(Map)
	for remote, local := range map[string]string{"192.168.0.0/23": "10.128.6.0/23", "fd01::/61": "fd80:1:2:8::/61"} {
		if err := m.Add(netip.MustParsePrefix(remote), netip.MustParsePrefix(local)); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

// build returns a packet whose checksums are computed from scratch.
func build(proto uint8, src, dst netip.Addr, segment []byte, sumAt int) []byte {
	p := packettest.UDP(src.String(), dst.String())
	at := len(p) - 8
	p = append(p[:at], segment...)
	if src.Is4() {
		p[3], p[9] = byte(len(p)), proto
		checksum.Put(p[10:], ^checksum.Checksum(p[:at], 0))
	} else {
		p[5], p[6] = byte(len(segment)), proto
	}
	checksum.Put(p[at+sumAt:], 0)
	sum := ^checksum.Checksum(slices.Concat(src.AsSlice(), dst.AsSlice(), []byte{0, proto, 0, byte(len(segment))}, p[at:]), 0)
	if sum == 0 && proto == ip.UDP {
		sum = 0xFFFF
	}
	checksum.Put(p[at+sumAt:], sum)
	return p
}

// fragment returns the 24 bytes of a packet's payload at offset as a fragment.
func fragment(p []byte, offset int) []byte {
	h := packettest.Header(p)
	head, part := slices.Clone(p[:h.Len]), h.Payload()[offset:][:24]
	if h.Version == 6 {
		head[6] = 44
		return slices.Concat(head, []byte{h.Proto, 0, 0, byte(offset | 1), 0, 0, 0, 7}, part)
	}
	head[6], head[7], head[10], head[11] = 0x20, byte(offset/8), 0, 0
	checksum.Put(head[10:], ^checksum.Checksum(head, 0))
	return append(head, part...)
}

// A translated packet equals the one that would have been built with the other address.
func TestTranslate(t *testing.T) {
	m, random, segment := testMap(t), rand.NewChaCha8([32]byte{}), make([]byte, 49)
	tcp := func(src, dst netip.Addr) []byte { return build(ip.TCP, src, dst, segment, 16) }
	udp := func(src, dst netip.Addr) []byte { return build(ip.UDP, src, dst, segment, 6) }
	for _, text := range [][4]string{{"192.168.1.10", "10.128.7.10", "10.2.0.10", "172.16.0.1"}, {"fd01:0:0:7::a", "fd80:1:2:f::a", "fd02::10", "fd16::1"}} {
		remote, local, broker, router := netip.MustParseAddr(text[0]), netip.MustParseAddr(text[1]), netip.MustParseAddr(text[2]), netip.MustParseAddr(text[3])
		if m.Local(remote) != local || m.Local(broker) != broker {
			t.Errorf("Local gives %v and %v", m.Local(remote), m.Local(broker))
		}
		headerLen := packettest.Header(udp(remote, broker)).Len
		for name, packet := range map[string]func(src, dst netip.Addr) []byte{
			"TCP": tcp, "UDP": udp,
			"no UDP checksum": func(s, d netip.Addr) []byte { return append(udp(s, d)[:headerLen+6], 0, 0) },
			"UDP sum of zero": func(s, d netip.Addr) []byte {
				sum := build(ip.UDP, local, broker, append([]byte{0, 0}, segment[2:]...), 6)[headerLen+6:][:2]
				return build(ip.UDP, s, d, append(sum, segment[2:]...), 6)
			},
			"first fragment":    func(s, d netip.Addr) []byte { return fragment(tcp(s, d), 0) },
			"later fragment":    func(s, d netip.Addr) []byte { return fragment(tcp(s, d), 24) },
			"error of a host":   func(s, d netip.Addr) []byte { return netstack.AppendUnreachable(nil, udp(d, s), netstack.NoPort, s) },
			"error of a router": func(s, d netip.Addr) []byte { return netstack.AppendTooBig(nil, tcp(d, s), 1280, router) },
			"short quote":       func(s, d netip.Addr) []byte { return netstack.AppendTooBig(nil, tcp(d, s)[:headerLen+8], 1280, s) },
		} {
			for range 200 {
				random.Read(segment)
				in, out := packet(remote, broker), packet(broker, local)
				m.Inbound(in)
				m.Outbound(out)
				if len(in) == 0 || !bytes.Equal(in, packet(local, broker)) || !bytes.Equal(out, packet(broker, remote)) {
					t.Fatalf("%s:\n  in %x\nwant %x\n out %x\nwant %x", name, in, packet(local, broker), out, packet(broker, remote))
				}
			}
		}
	}
}

func FuzzTranslate(f *testing.F) {
	m := testMap(f)
	for _, p := range [][]byte{packettest.UDP("10.2.0.10", "192.168.1.10"), packettest.UDP("fd02::10", "fd01::a")} {
		report := netstack.AppendTooBig(nil, p, 1280, packettest.Header(p).Dst())
		for n := range len(report) + 1 {
			f.Add(report[:n])
		}
	}
	f.Fuzz(func(t *testing.T, original []byte) {
		p := slices.Clip(slices.Clone(original))
		m.Inbound(p)
		if before, after := packettest.Header(original), packettest.Header(p); after.Src() != m.Local(before.Src()) || after.Dst() != before.Dst() {
			t.Errorf("%x became %x", original, p)
		}
		m.Outbound(p)
	})
}
