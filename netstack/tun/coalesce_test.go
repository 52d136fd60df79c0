package tun

import (
	"bytes"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/netstack/internal/nettest"
)

// segments returns n consecutive TCP segments of one flow, each with size bytes of payload.
func segments(n, size int, change func(i int, s *nettest.Segment)) [][]byte {
	packets := make([][]byte, n)
	for i := range packets {
		s := nettest.Segment{
			ID: uint16(0xFFFE + i), Seq: uint32(1000 + i*size), Ack: 77, Window: 501, Flags: header.TCPFlagAck,
			Options: []byte{1, 1, 8, 10, 0, 0, 0, 1, 0, 0, 0, 2}, Payload: bytes.Repeat([]byte{byte('a' + i)}, size),
		}
		if change != nil {
			change(i, &s)
		}
		packets[i] = s.Bytes()
	}
	return packets
}

// In each case, one of four packets breaks a rule of splittable. The test checks how many can still be joined.
func TestSplittable(t *testing.T) {
	second := func(change func(s *nettest.Segment)) func(int, *nettest.Segment) {
		return func(i int, s *nettest.Segment) {
			if i == 1 {
				change(s)
			}
		}
	}
	all := func(change func(i int, s *nettest.Segment)) func(int, *nettest.Segment) { return change }
	v6 := func(i int, s *nettest.Segment) { s.Src, s.Dst, s.Flow = nettest.Client6, nettest.Server6, 0x12345 }
	tests := []struct {
		name   string
		change func(int, *nettest.Segment)
		want   int
	}{
		{"alike", nil, 4},
		{"IPv6", v6, 4},
		{"identification zero, as many hosts send", all(func(i int, s *nettest.Segment) { s.ID = 0 }), 1},
		{"identification jumps", second(func(s *nettest.Segment) { s.ID += 5 }), 1},
		{"acknowledgement", second(func(s *nettest.Segment) { s.Ack++ }), 1},
		{"window", second(func(s *nettest.Segment) { s.Window++ }), 1},
		{"TTL", second(func(s *nettest.Segment) { s.TTL = 63 }), 1},
		{"ECN", second(func(s *nettest.Segment) { s.TOS = 3 }), 1},
		{"no DF", second(func(s *nettest.Segment) { s.NoDF = true }), 1},
		{"fragment", second(func(s *nettest.Segment) { s.More = true }), 1},
		{"timestamps", second(func(s *nettest.Segment) { s.Options = []byte{1, 1, 8, 10, 0, 0, 0, 2, 0, 0, 0, 2} }), 1},
		{"options longer", second(func(s *nettest.Segment) { s.Options = append(s.Options, 1, 1, 1, 0) }), 1},
		{"sequence gap", second(func(s *nettest.Segment) { s.Seq++ }), 1},
		{"sequence back", all(func(i int, s *nettest.Segment) { s.Seq = uint32(5000 - i*100) }), 1},
		{"other flow", second(func(s *nettest.Segment) { s.Src = nettest.Gateway4 }), 1},
		{"no payload", second(func(s *nettest.Segment) { s.Payload = nil }), 1},
		{"larger", second(func(s *nettest.Segment) { s.Payload = append(s.Payload, 'x') }), 1},
		{"smaller ends it", second(func(s *nettest.Segment) { s.Payload = s.Payload[1:] }), 2},
		{"PSH ends it", second(func(s *nettest.Segment) { s.Flags |= header.TCPFlagPsh }), 2},
		{"FIN", second(func(s *nettest.Segment) { s.Flags |= header.TCPFlagFin }), 1},
		{"CWR", second(func(s *nettest.Segment) { s.Flags |= 0x80 }), 1},
		{"first PSH", all(func(i int, s *nettest.Segment) { s.Flags |= header.TCPFlagPsh }), 1},
		{"flow label", func(i int, s *nettest.Segment) {
			v6(i, s)
			if i == 1 {
				s.Flow++
			}
		}, 1},
		{"hop limit", func(i int, s *nettest.Segment) {
			v6(i, s)
			if i == 1 {
				s.TTL = 9
			}
		}, 1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := splittable(segments(4, 100, tt.change)); got != tt.want {
				t.Errorf("%d of 4 go together, want %d", got, tt.want)
			}
		})
	}
	edit := func(name string, want int, change func(p []byte)) {
		t.Run(name, func(t *testing.T) {
			p := segments(4, 100, nil)
			change(p[1])
			if got := splittable(p); got != want {
				t.Errorf("%d of 4 go together, want %d", got, want)
			}
		})
	}
	edit("IP checksum wrong", 1, func(p []byte) { p[10]++ })
	edit("TCP checksum 0x0000", 1, func(p []byte) { p[36], p[37] = 0, 0 })
	edit("TCP checksum 0xFFFF", 1, func(p []byte) { p[36], p[37] = 0xFF, 0xFF })
	edit("urgent pointer", 1, func(p []byte) { p[39]++ })
	edit("length disagrees", 1, func(p []byte) { p[3]-- })
	edit("IPv4 options", 1, func(p []byte) { p[0] = 0x46 })
	t.Run("65,535 bytes", func(t *testing.T) {
		if got := splittable(segments(50, 1448, nil)); got != 45 { // 52 + 45*1448 = 65,212
			t.Errorf("%d go together, want 45", got)
		}
	})
}

func FuzzSplittable(f *testing.F) {
	p := segments(2, 20, nil)
	f.Add(p[0], p[1])
	f.Fuzz(func(t *testing.T, a, b []byte) {
		if n := splittable([][]byte{a, b, a}); n < 1 || n > 3 {
			t.Errorf("%d of 3", n)
		}
	})
}

// BenchmarkSplittable measures the check that packets can be joined.
func BenchmarkSplittable(b *testing.B) {
	packets := segments(40, 1448, nil)
	for b.Loop() {
		if splittable(packets) != 40 {
			b.Fatal("not splittable")
		}
	}
}
