package estimate

import (
	"encoding/binary"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

const (
	up, down           = tunnel.Sent, tunnel.Received
	syn, ack, fin, rst = header.TCPFlagSyn, header.TCPFlagAck, header.TCPFlagFin | ack, header.TCPFlagRst | ack
)

// A step is a packet with 40 bytes of headers, and how much of it counts.
type step struct {
	d        tunnel.Direction
	flags    header.TCPFlags
	seq, ack uint32
	payload  int
	counts   uint64
}

func (s step) packet(port uint16, ttl uint8) []byte {
	b := make([]byte, 40+s.payload)
	b[0], b[8], b[9] = 0x45, ttl, 6
	binary.BigEndian.PutUint16(b[2:], uint16(len(b)))
	b[15+4*s.d] = 1 // This is the local address.
	fields := header.TCPFields{SrcPort: port, DstPort: 1883, SeqNum: s.seq, AckNum: s.ack, DataOffset: 20, Flags: s.flags}
	if s.d == down {
		fields.SrcPort, fields.DstPort = fields.DstPort, fields.SrcPort
	}
	header.TCP(b[20:]).Encode(&fields)
	return b
}

func add(c *Counter, now time.Duration, d tunnel.Direction, packet []byte) {
	var h ip.Header
	_ = h.Parse(packet)
	remote := h.Dst()
	if d == down {
		remote = h.Src()
	}
	c.Add(now, d, &h, remote)
}

func TestCounter(t *testing.T) {
	for name, steps := range map[string][]step{
		"delayed ping": {
			{up, ack, 10, 50, 2, 42}, {up, ack, 10, 50, 2, 0}, {down, ack, 50, 12, 2, 42}, {down, ack, 52, 12, 0, 0},
			{down, ack, 50, 12, 2, 0}, {up, ack, 12, 52, 0, 40}, {up, ack, 12, 52, 0, 0}, {up, ack, 12, 52, 0, 40},
		},
		"early ACKs after a copy": {
			{up, ack, 10, 50, 2, 42}, {down, ack, 50, 12, 2, 42}, {down, ack, 50, 12, 2, 0},
			{up, ack, 12, 52, 2, 42}, {down, ack, 52, 14, 0, 40}, {down, ack, 52, 14, 2, 2},
			{up, ack, 14, 54, 2, 42}, {down, ack, 54, 16, 0, 40}, {down, ack, 54, 16, 2, 2},
			{up, ack, 16, 56, 2, 42}, {down, ack, 56, 18, 0, 40}, {down, ack, 56, 18, 2, 42},
		},
		"an ACK that Linux does not delay anyway": {
			{down, ack, 48, 10, 2, 42}, {up, ack, 10, 50, 9, 49}, {up, ack, 10, 50, 9, 0}, {down, ack, 50, 19, 0, 40},
			{up, ack, 19, 50, 2, 42}, {down, ack, 50, 21, 0, 40}, {down, ack, 50, 21, 2, 42},
		},
		"keepalives": {
			{up, ack, 10, 50, 5, 45}, {down, ack, 50, 15, 0, 40},
			{up, ack, 14, 50, 0, 40}, {down, ack, 50, 15, 0, 40}, {up, ack, 14, 50, 1, 41}, {down, ack, 50, 15, 0, 40},
		},
		"dropped before the lane": {{up, ack, 0, 1, 9, 49}, {up, ack, 18, 1, 9, 49}, {up, ack, 9, 1, 9, 49}, {up, ack, 9, 1, 9, 0}},
		"repeated with more":      {{up, ack, 0, 1, 9, 49}, {up, ack, 0, 1, 10, 50}},
		"sequence numbers wrap":   {{up, ack, 1<<32 - 2, 1, 4, 44}, {up, ack, 2, 1, 4, 44}, {up, ack, 1<<32 - 2, 1, 4, 0}},
		"ports are used again": {
			{up, syn, 90, 0, 0, 40}, {up, syn, 90, 0, 0, 0}, {up, fin, 91, 1, 0, 40}, {up, fin, 91, 1, 0, 0}, {down, ack, 1, 92, 0, 40},
			{down, rst, 1, 92, 0, 40}, {up, syn, 5, 0, 0, 40}, {up, ack, 6, 1, 3, 43},
		},
	} {
		var c Counter
		for i, s := range steps {
			want := c.Bytes()
			want[s.d] += s.counts
			add(&c, 0, s.d, s.packet(5000, 64))
			if c.Bytes() != want {
				t.Errorf("%s: after packet %d the count is %v, want %v", name, i, c.Bytes(), want)
			}
		}
	}
}

func TestCounterTakesOnlyThePayloadOfSplitMode(t *testing.T) {
	var c Counter
	for _, s := range []step{{flags: syn}, {flags: ack, seq: 1, payload: 7}, {flags: ack, seq: 8}, {flags: ack, seq: 1, payload: 7}} {
		add(&c, 0, up, s.packet(5000, 0))
	}
	if got := c.Bytes(); got != (Volume{7, 0}) {
		t.Errorf("counted %v", got)
	}
}

func TestCounterForgetsConnections(t *testing.T) {
	message := step{flags: ack, payload: 9}
	for _, test := range []struct {
		others     int
		gap        time.Duration
		remembered bool
	}{{2*maxConnections - 2, 0, true}, {2*maxConnections - 1, 0, false}, {1, generation - 1, true}, {1, generation, false}} {
		var c Counter
		add(&c, 0, up, message.packet(0, 64))
		for i := range test.others {
			add(&c, test.gap, up, message.packet(uint16(1+i), 64))
		}
		before := c.Bytes()
		add(&c, 2*test.gap, up, message.packet(0, 64))
		if (c.Bytes() == before) != test.remembered || len(c.conns) > maxConnections {
			t.Errorf("%+v: %v became %v, with %d connections", test, before, c.Bytes(), len(c.conns))
		}
	}
}

func TestCounterDoesNotAllocate(t *testing.T) {
	var c Counter
	var now time.Duration
	packet := step{flags: ack, payload: 9}.packet(5000, 64)
	run := func() {
		now += generation
		add(&c, now, up, packet)
	}
	run()
	if n := testing.AllocsPerRun(100, run); n != 0 {
		t.Errorf("%v allocations per packet", n)
	}
}

func BenchmarkCounter(b *testing.B) {
	var c Counter
	packet := step{flags: ack, payload: 100}.packet(0, 64)
	for i := uint32(0); b.Loop(); i++ {
		header.TCP(packet[20:]).SetSourcePort(uint16(i % 500))
		header.TCP(packet[20:]).SetSequenceNumber(i / 500 * 100)
		add(&c, 0, up, packet)
	}
}

func FuzzCounter(f *testing.F) {
	f.Add(step{flags: ack, payload: 9}.packet(1, 64))
	f.Add(step{flags: syn}.packet(1, 0)[:39])
	f.Fuzz(func(t *testing.T, packet []byte) {
		var c Counter
		add(&c, 0, up, packet)
		add(&c, 0, up, packet)
		if got := c.Bytes()[up]; got > 2*uint64(len(packet)) {
			t.Errorf("two packets of %d bytes count %d", len(packet), got)
		}
	})
}
