package aggregate

import (
	"encoding/binary"
	"testing"
	"time"

	"pgregory.net/rapid"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/wire"
	_ "sheaf/internal/testbed/rapidseed"
)

// bases returns the packets that fuzzing mutates.
func bases() [][]byte {
	tcp := segment{Client: 1, Port: 1, Flags: 0x18, Window: 64, Seq: 1000, Ack: 2000, ID: 5, TSval: 100, TSecr: 50}
	var out [][]byte
	for i, payload := range [][]byte{
		nil, codectest.Publish("a/b", `{"seq":1,"t":20.5}`, 0), codectest.Publish("a/b", `{"seq":2,"t":20.6}`, 7),
		{0x40, 2, 0, 7}, {0xc0, 0}, []byte("GET / HTTP/1.1\r\nHost: a\r\n\r\n"), append(codectest.Publish("x", "1", 0), codectest.Publish("x", "2", 1)...),
		codectest.Publish("long", string(make([]byte, 3000)), 0)[:1400],
	} {
		s := tcp
		s.Payload = payload
		s.Client += i % 3
		out = append(out, s.Packet())
		s.Down, s.Seq, s.Ack = true, 2000, 1000+uint32(len(payload))
		out = append(out, s.Packet())
		s.TSval, s.TSecr = 0, 0
		out = append(out, s.Packet())
	}
	out = append(out, codectest.SYN(), codectest.UDP(), codectest.ICMP(), codectest.Fragment(), codectest.IPv6TCP())
	tcp.Options = codectest.SACKOption([2]uint32{500, 600}, [2]uint32{300, 400})
	out = append(out, tcp.Packet())
	// A masked WebSocket flow has whole frames, one frame with two messages, and one in three segments.
	two := frame(0x0badcafe, append(codectest.Publish("m/1", "one", 3), codectest.Publish("m/2", "two", 0)...))
	large := frame(0x12345678, codectest.Publish("m/large", string(make([]byte, 2000)), 9))
	s := segment{Client: 5, Port: 7, Flags: 0x18, Window: 64, Seq: 5000, Ack: 6000, TSval: 70, TSecr: 80}
	for _, payload := range [][]byte{frame(0xdeadbeef, codectest.Publish("m/1", `{"seq":1}`, 1)), two, large[:3], large[3:1001], large[1001:]} {
		s.Payload = payload
		out = append(out, s.Packet())
		s.Seq += uint32(len(payload))
		s.ID++
	}
	return out
}

// play reads a script from data and checks that every packet is rebuilt. Each operation has one byte for the base
// packet, one for the direction, time and number of changes, and then the changes. The script encodes some frames in
// parts. If late is set, it also decides when each frame arrives.
func play(t tester, cfg Config, late bool, data []byte) {
	p := newPair(t, cfg)
	p.late = late
	p.long = true // A script can mistrain the text model.
	all := bases()
	now := time.Duration(0)
	next := func() int {
		if len(data) == 0 {
			return 0
		}
		b := data[0]
		data = data[1:]
		return int(b)
	}
	last := [2][]byte{all[0], all[0]}
	for len(data) > 0 {
		which, how := next(), next()
		d := how & 1
		b := append([]byte(nil), last[d]...)
		switch {
		case which < 2*len(all):
			b = append([]byte(nil), all[which/2]...)
		case which >= 250: // bytes as they come
			n := min(next(), len(data))
			b = append([]byte(nil), data[:n]...)
			data = data[n:]
		default: // the next segment of the flow
			if len(b) >= 40 && b[0] == 0x45 && b[9] == 6 {
				seq := binary.BigEndian.Uint32(b[24:])
				binary.BigEndian.PutUint32(b[24:], seq+uint32(len(b))-20-uint32(b[32]>>4)*4)
				binary.BigEndian.PutUint16(b[4:], binary.BigEndian.Uint16(b[4:])+1)
			}
		}
		for range how >> 1 & 7 {
			at, v := next(), next()
			if at < len(b) {
				b[at] = byte(v)
			}
		}
		if how&0x10 != 0 && len(b) >= 40 && b[0] == 0x45 && b[9] == 6 {
			codectest.FixIP(b)
			codectest.FixSum(b)
		}
		if len(b) > 0 {
			last[d] = b
			p.run(d, now, b)
		}
		if which%4 == 3 {
			p.encodePart(d, now)
		}
		if how&0x20 != 0 {
			now += time.Duration(next()) * 100 * time.Microsecond
		}
		if how&0x40 != 0 {
			p.flush(d, now)
		}
		if how&0x80 != 0 {
			p.deliver(which & 1)
		}
	}
	p.settle(now)
}

func seeds(f *testing.F) {
	f.Add([]byte{})
	for i := range bases() {
		f.Add([]byte{byte(2 * i), 0x40, 100, 0x11, 100, 0x51, byte(2 * i), 0x47, 8, 3, 20, 200, 60, 0})
	}
	long := []byte{}
	for i := range 60 {
		long = append(long, byte(2*(i%29)), byte(0x20*(i%3)|i&1), byte(i))
	}
	f.Add(long)
	masked := []byte{}
	for i := range 12 { // the last five bases in turn, then the next segments of the flow
		masked = append(masked, byte(2*(len(bases())-5+i%5)), 0x20, 50, 200, 0x60, 100)
	}
	f.Add(masked)
	f.Add([]byte{2, 0x40, 103, 0x10, 103, 0x10, 8, 0, 103, 0x50}) // a frame in parts, whose last one begins a flow
	f.Add([]byte{250, 0, 3, 0x45, 0, 0, 255, 0x40, 0})
}

// FuzzMergeExpand checks that every packet is rebuilt, also under small limits.
func FuzzMergeExpand(f *testing.F) {
	seeds(f)
	f.Fuzz(func(t *testing.T, data []byte) {
		play(t, Config{Limits: wire.DefaultLimits}, true, data)
		play(t, Config{Window: -1, Limits: small(2)}, false, data)
		play(t, Config{Limits: small(3 + len(data)%6)}, true, data)
		play(t, Config{Limits: roomy(2 + len(data)%7), Isolation: isolations[1+len(data)%2], Pad: 16}, true, data)
	})
}

// Every script is rebuilt exactly under every configuration.
func TestAnythingComesThrough(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		cfg := Config{
			Window:      time.Duration(rapid.IntRange(-1, 1000).Draw(rt, "window")) * time.Millisecond,
			AckWait:     time.Duration(rapid.IntRange(-1, 100).Draw(rt, "ackwait")) * time.Millisecond,
			Similarity:  Similarity(rapid.IntRange(0, 31).Draw(rt, "similarity")),
			Compression: rapid.IntRange(-1, 22).Draw(rt, "compression"),
			Isolation:   rapid.SampledFrom(isolations).Draw(rt, "isolation"),
			Pad:         rapid.SampledFrom([]int{0, 0, 2, 64, wire.MaxPad}).Draw(rt, "pad"),
			Limits: wire.Limits{
				Flows: uint32(rapid.IntRange(1, 40).Draw(rt, "flows")), Templates: uint32(rapid.IntRange(1, 20).Draw(rt, "templates")),
				Bodies: uint32(rapid.IntRange(0, 5000).Draw(rt, "bodies")), Packets: uint32(rapid.IntRange(1, 50).Draw(rt, "packets")),
				Bytes: uint32(rapid.IntRange(1, 2).Draw(rt, "bytes") * wire.MaxPacket),
			},
		}
		if rapid.Bool().Draw(rt, "small tables") {
			cfg.Limits = small(rapid.IntRange(2, 8).Draw(rt, "places"))
			cfg.Limits.Bodies *= rapid.SampledFrom([]uint32{1, 20}).Draw(rt, "room for private models")
		}
		cfg.Limits.Model = rapid.SampledFrom([]uint32{0, wire.MinSize, 1 << 20}).Draw(rt, "model")
		play(rt, cfg, rapid.Bool().Draw(rt, "late"), rapid.SliceOfN(rapid.Byte(), 0, 400).Draw(rt, "script"))
	})
}
