package lanecore

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"sheaf/engine/wire"
)

func TestStampFormat(t *testing.T) {
	if got := appendStamp(nil, stamp{30*time.Second + 199*ms, 500 * ms}); string(got) != "\x0b\x96\x01\x03" {
		t.Errorf("the example of the specification is %x", got)
	}
	for text, want := range map[string]error{
		"\x0b":                         wire.ErrShort,
		"\x0b\x96\x01":                 wire.ErrShort,
		"\x0b\xff\xff\xff\xff\x0f\x03": nil,
		"\x0b\x80\x80\x80\x80\x10\x03": wire.ErrFrame,
		"\x0b\x03\x80\x80\x80\x80\x10": wire.ErrFrame,
		"\x0b\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80": wire.ErrFrame,
	} {
		if _, _, err := parseStamp([]byte(text)); !errors.Is(err, want) {
			t.Errorf("%x: %v, want %v", text, err, want)
		}
	}
	if _, _, err := wire.ParseFrame(append([]byte{wire.RecordStamp}, 0, 0, 0, 0, 0)); !errors.Is(err, wire.ErrFrame) {
		t.Errorf("a frame can begin like a stamp: %v", err)
	}
}

func FuzzStamp(f *testing.F) {
	f.Add([]byte{0x96, 1, 3})
	f.Fuzz(func(t *testing.T, fields []byte) {
		s, n, err := parseStamp(append([]byte{wire.RecordStamp}, fields...))
		if err != nil {
			return
		}
		again := appendStamp(nil, s)
		if parsed, _, _ := parseStamp(again); parsed != s || len(again) > min(n, maxStampLen) || s.at < 0 || s.maxAge < 0 {
			t.Errorf("%+v from %d bytes became %x", s, n, again)
		}
	})
}

// Stamps are written for perishable packets on the stream, once per tick, and now and then beside datagrams.
func TestWhenStampsAreWritten(t *testing.T) {
	segment := udpPacket(a, 4000, "twelve bytes")
	segment[9] = 6
	for _, test := range []struct {
		name   string
		change func(*Config)
		packet []byte
		at     []time.Duration
		want   int
	}{
		{"TCP", withoutDatagrams, segment, []time.Duration{0, time.Hour}, 0},
		{"UDP on the stream", withoutDatagrams, udpPacket(a, 4000, "go"), []time.Duration{0, tick / 2, tick}, 2},
		{"UDP in datagrams", func(*Config) {}, udpPacket(a, 4000, "go"), []time.Duration{0, restampAfter - tick}, 0},
		{"UDP in datagrams for long", func(*Config) {}, udpPacket(a, 4000, "go"), []time.Duration{0, restampAfter, restampAfter + tick}, 1},
	} {
		s, stamps := newScript(t, func(c *Config) {
			c.MaxAge = 500 * ms
			test.change(c)
		}), 0
		for _, at := range test.at {
			s.wait(at - s.now)
			s.queues[a].packets = []Packet{{s.now, test.packet}}
			s.poll(a)
			s.now += 10 * ms
			out, _ := s.ends[a].Poll(s.now, nil)
			if bytes.HasPrefix(out.Stream, []byte{wire.RecordStamp}) {
				stamps++
			}
			if err := s.ends[b].Deliver(s.now, out, func([][]byte) error { return nil }); err != nil {
				t.Fatal(err)
			}
		}
		if stamps != test.want {
			t.Errorf("%s: %d stamps, want %d", test.name, stamps, test.want)
		}
	}
}
