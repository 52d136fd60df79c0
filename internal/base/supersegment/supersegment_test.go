package supersegment

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// These are offsets in the packets of ipv4.
const reservedAt, flagsAt, urgentAt = 32, 33, 38

// ipv4 returns TCP data in a packet of n bytes, of which 40 are headers.
func ipv4(n int) []byte {
	p := make([]byte, n)
	copy(p, []byte{0x45, 0, byte(n >> 8), byte(n), 0, 1, 0x40, 0, 64, protoTCP, 0, 0, 10, 1, 0, 2, 10, 2, 0, 10})
	copy(p[20:], []byte{0xc0, 0, 0, 22, 0, 0, 0x10, 0, 0, 0, 0, 1, 0x50, 0x18, 1, 0})
	return p
}

// ipv6 is like ipv4, with 60 bytes of headers.
func ipv6(n int) []byte {
	p := append(make([]byte, 20), ipv4(n-20)...)
	clear(p[:header.IPv6MinimumSize])
	copy(p, []byte{0x60, 0, 0, 0, byte((n - 40) >> 8), byte(n - 40), protoTCP, 64, 0xfd})
	return p
}

func with(p []byte, at int, value byte) []byte {
	p[at] = value
	return p
}

// marked puts a mark into a copy of any packet of ipv4 or ipv6.
func marked(p []byte, size int) []byte {
	p = bytes.Clone(p)
	tcp := p[header.IPv4MinimumSize:]
	if p[0]>>4 == 6 {
		tcp = p[header.IPv6MinimumSize:]
	}
	tcp[header.TCPDataOffset] ^= markBits
	binary.BigEndian.PutUint16(tcp[header.TCPUrgentPtrOffset:], uint16(size))
	return p
}

// The same rules say what a gateway may mark, and what it takes for marked.
func TestWhatStaysWhole(t *testing.T) {
	for _, c := range []struct {
		name     string
		packet   []byte
		size     int
		segments int
	}{
		{"IPv4", ipv4(3040), 1000, 3},
		{"IPv6", ipv6(3061), 1000, 4},
		{"without PSH", with(ipv4(3040), flagsAt, 0x10), 1000, 3},
		{"the smallest", ipv4(40 + MinSize + 1), MinSize, 2},
		{"one segment", ipv4(40 + MinSize), MinSize, 0},
		{"the most segments", ipv4(MaxLen), MinSize, 128},
		{"segments that are too small", ipv4(MaxLen), MinSize - 1, 0},
		{"no size", ipv4(3040), 0, 0},
		{"the longest", ipv6(MaxLen), 1000, 66},
		{"too long", ipv6(MaxLen + 1), 1000, 0},
		{"a wrong length", append(ipv4(3040), 0), 1000, 0},
		{"a wrong IPv6 length", ipv6(3060)[:3059], 1000, 0},
		{"IP options", with(ipv4(3040), 0, 0x46), 1000, 0},
		{"an extension header", with(ipv6(3060), 6, 60), 1000, 0},
		{"another IP version", with(ipv4(3040), 0, 0x55), 1000, 0},
		{"the first fragment", with(ipv4(3040), 6, 0x20), 1000, 0},
		{"a later fragment", with(ipv4(3040), 7, 1), 1000, 0},
		{"UDP", with(ipv4(3040), 9, protoUDP), 1000, 0},
		{"a TCP header of 16 bytes", with(ipv4(3040), reservedAt, 0x40), 1000, 0},
		{"the AE flag", with(ipv4(3040), reservedAt, 0x51), 1000, 0},
		{"a reserved bit", with(ipv4(3040), reservedAt, 0x54), 1000, 0},
		{"FIN", with(ipv4(3040), flagsAt, 0x19), 1000, 0},
		{"CWR", with(ipv4(3040), flagsAt, 0x90), 1000, 0},
		{"URG", with(ipv4(3040), flagsAt, 0x30), 1000, 0},
		{"no ACK", with(ipv4(3040), flagsAt, 0x08), 1000, 0},
	} {
		if p, ok := Plain(c.packet, c.size); ok != (c.segments > 0) || p.Count().Packets != c.segments {
			t.Errorf("%s: Plain gives %v and %d segments, want %d", c.name, ok, p.Count().Packets, c.segments)
		}
		if p, ok := Restore(marked(c.packet, c.size)); ok != (c.segments > 0) || p.Count().Packets != c.segments {
			t.Errorf("%s: Restore gives %v and %d segments, want %d", c.name, ok, p.Count().Packets, c.segments)
		}
	}

	if _, ok := Plain(with(ipv4(3040), urgentAt, 1), 1000); ok {
		t.Error("Plain accepts an urgent pointer, which the mark would overwrite")
	}
}

// This is the example of SPEC.md section 22.
func TestMarkVector(t *testing.T) {
	p, _ := Plain(ipv4(40+2500), 1000)
	p.SetChecksums()
	p.Mark()
	wantHeaders := func(what string, packet []byte, want string) {
		t.Helper()
		if got := hex.EncodeToString(packet[:40]); got != want {
			t.Errorf("%s: got the headers\n%s, want\n%s", what, got, want)
		}
	}
	wantHeaders("marked", p.Bytes(), "450009ec0001400040061cfd0a0100020a02000a"+"c000001600001000000000015e180100aefa03e8")

	escaped := bytes.Clone(p.Bytes())
	Escape(escaped)
	wantHeaders("escaped", escaped, "c50009ec0001400040061cfd0a0100020a02000a"+"c000001600001000000000015e180100aefa03e8")

	p, _ = Restore(p.Bytes())
	wantHeaders("the last segment", p.AppendSegment(nil, 2), "4500021c00034000400624cb0a0100020a02000a"+"c0000016000017d00000000150180100c0e20000")
}

// A checksum that computes to zero is sent as 0xFFFF only in UDP.
func TestFinishZeroChecksum(t *testing.T) {
	for at, want := range map[int]uint16{udpChecksumAt: 0xFFFF, header.TCPChecksumOffset: 0} {
		segment := append(make([]byte, header.TCPMinimumSize), 0xFF, 0xFF)
		FinishChecksum(segment, at)
		if got := binary.BigEndian.Uint16(segment[at:]); got != want {
			t.Errorf("the checksum at offset %d is %#x, want %#x", at, got, want)
		}
	}
}

func TestSplitterIsBounded(t *testing.T) {
	p, _ := Plain(with(ipv6(MaxLen), 52, 0xf0), MinSize) // It has the longest headers and the most segments.
	if got := p.Count(); got != (Count{128, 78_235}) {
		t.Errorf("the largest super-segment counts as %+v", got)
	}

	var s Splitter
	if got := testing.AllocsPerRun(10, func() { s.Split(p) }); got != 0 {
		t.Errorf("Split makes %v allocations in the steady state", got)
	}
}

// fuzzed returns a packet that begins with the given bytes. Its length field is right if fixLength is set.
func fuzzed(start []byte, length uint16, fixLength bool) []byte {
	p := make([]byte, length)
	copy(p, start)
	switch {
	case !fixLength || len(p) < header.IPv6MinimumSize:
	case p[0]>>4 == 4:
		header.IPv4(p).SetTotalLength(length)
	default:
		header.IPv6(p).SetPayloadLength(length - header.IPv6MinimumSize)
	}
	return p
}

func addSeeds(f *testing.F) {
	for _, p := range [][]byte{ipv4(3040), ipv6(3060)} {
		for _, start := range [][]byte{p, marked(p, 1000), marked(p, MinSize), with(marked(p, 1000), 0, p[0]|escapeBit)} {
			for _, length := range []uint16{0, 39, MinSize + 1, 1500, MaxLen} {
				f.Add(start[:60], length, true)
			}
		}
	}
}

// Whatever a peer sends is either one packet, or as many valid segments as are counted for it.
func FuzzRestore(f *testing.F) {
	addSeeds(f)
	f.Fuzz(func(t *testing.T, start []byte, length uint16, fixLength bool) {
		packet := fuzzed(start, length, fixLength)
		sent := bytes.Clone(packet)
		counted := CountMarked(packet)

		p, isWhole := Restore(packet)
		if !isWhole {
			if counted != Single(sent) || !bytes.Equal(packet[min(length, 1):], sent[min(length, 1):]) {
				t.Fatalf("an ordinary packet counts as %+v, or has changed after its first byte", counted)
			}
			return
		}

		segments := new(Splitter).Split(p)
		got := Count{len(segments), len(slices.Concat(segments...))}
		if got != counted || got.Packets < 2 || got.Packets > 128 {
			t.Fatalf("the segments are %+v, and were counted as %+v", got, counted)
		}

		var payload []byte
		for i, s := range segments {
			tcp := header.TCP(s[p.transport:])
			payload = append(payload, tcp.Payload()...)
			addresses := s[ipv4Addresses:header.IPv4MinimumSize]
			if p.transport == header.IPv6MinimumSize {
				addresses = s[ipv6Addresses:header.IPv6MinimumSize]
			}
			sum := checksum.Checksum(tcp, checksum.Checksum(addresses, checksum.Combine(uint16(protoTCP), uint16(len(tcp)))))
			if sum != 0xFFFF || tcp[header.TCPDataOffset]&reservedBits != 0 || tcp.UrgentPointer() != 0 {
				t.Fatalf("segment %d has a wrong checksum or the mark: % x", i, s[:p.payload])
			}
		}
		if !bytes.Equal(payload, sent[p.payload:]) {
			t.Fatal("the segments have another payload")
		}
	})
}

// Whatever a host sends comes out as it went in, and counts once.
func FuzzEscape(f *testing.F) {
	addSeeds(f)
	f.Fuzz(func(t *testing.T, start []byte, length uint16, fixLength bool) {
		packet := fuzzed(start, length, fixLength)
		if v := header.IPVersion(packet); v != 4 && v != 6 {
			return // No gateway takes it from a host.
		}

		sent := bytes.Clone(packet)
		Escape(packet)
		counted := CountMarked(packet)
		if _, isWhole := Restore(packet); isWhole || counted != Single(sent) || !bytes.Equal(packet, sent) {
			t.Fatalf("taken for a super-segment: %v; counted as %+v; unchanged: %v", isWhole, counted, bytes.Equal(packet, sent))
		}
	})
}
