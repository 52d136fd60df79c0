//go:build linux && !slim

package vsock

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"sheaf/netstack/vsock/vsockaddr"
)

const testCID = 7

var start = time.Unix(1000, 0)

// packetFrom returns the header of a packet from the guest.
func packetFrom(op uint16, guest, host uint32) header {
	return header{srcCID: testCID, dstCID: vsockaddr.HostCID, srcPort: guest, dstPort: host, kind: typeStream, op: op, alloc: 1 << 16}
}

// drainPackets returns the headers of all packets that the table has to send.
func drainPackets(t *table) (all []header) {
	for {
		var h header
		if _, _, ok := t.next(4096, &h); !ok {
			return all
		}
		all = append(all, h)
	}
}

func ops(all []header) (ops []uint16) {
	for _, h := range all {
		ops = append(ops, h.op)
	}
	return ops
}

// opened returns a table with one stream that the guest has opened.
func opened(t *testing.T) (*table, *stream) {
	t.Helper()
	tb := newTable(testCID, new(counters))
	h := packetFrom(opRequest, 1000, 1883)
	s := tb.receive(&h, nil)
	if s == nil || s.phase != offered {
		t.Fatalf("a request gives the stream %+v, want one in the phase offered", s)
	}
	tb.admit(s)
	if got := ops(drainPackets(tb)); !slices.Equal(got, []uint16{opResponse}) {
		t.Fatalf("a call is answered by %v", got)
	}
	return tb, s
}

func TestHeaderRoundTrip(t *testing.T) {
	h := header{1, 2, 3, 4, 5, 6, 7, 8, 9, 10}
	var b [headerLen]byte
	h.put(&b)
	want := []byte{1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 4, 0, 0, 0, 5, 0, 0, 0, 6, 0, 7, 0, 8, 0, 0, 0, 9, 0, 0, 0, 10, 0, 0, 0}
	if !bytes.Equal(b[:], want) {
		t.Errorf("the encoded header is % x, want % x", b, want)
	}
	if got := parseHeader(&b); got != h {
		t.Errorf("the parsed header is %+v, want %+v", got, h)
	}
}

// A packet for an unknown stream is answered by a reset with the same socket type. Resets, and packets with a
// wrong source CID, get no answer.
func TestAnswers(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*header)
		answers int
	}{
		"data":            {func(h *header) { h.op = opData }, 1},
		"reset":           {func(h *header) { h.op = opReset }, 0},
		"another type":    {func(h *header) { h.kind = 2 }, 1},
		"to another CID":  {func(h *header) { h.dstCID = 9 }, 1},
		"to a large CID":  {func(h *header) { h.dstCID = 1<<32 | vsockaddr.HostCID }, 1},
		"from another":    {func(h *header) { h.srcCID = 9 }, 0},
		"a reset of type": {func(h *header) { h.kind, h.op = 3, opReset }, 0},
	} {
		count := new(counters)
		tb := newTable(testCID, count)
		h := packetFrom(opRequest, 1000, 1883)
		c.change(&h)
		if s := tb.receive(&h, nil); s != nil {
			t.Errorf("%s: a stream", name)
		}
		all := drainPackets(tb)
		if len(all) != c.answers {
			t.Errorf("%s: the answers are %+v, want %v of them", name, all, c.answers)
		}
		for _, a := range all {
			if want := (header{srcCID: h.dstCID, dstCID: h.srcCID, srcPort: h.dstPort, dstPort: h.srcPort, kind: h.kind, op: opReset}); a != want {
				t.Errorf("%s: %+v, want %+v", name, a, want)
			}
		}
		if stray := count.stray; (stray == 1) != (name == "from another") {
			t.Errorf("%s: %d from elsewhere", name, stray)
		}
	}
}

// A protocol error resets its stream.
func TestViolations(t *testing.T) {
	for name, run := range map[string][]func(*header){
		"no such operation": {func(h *header) { h.op = 8 }},
		"operation 0":       {func(h *header) { h.op = 0 }},
		"a second request":  {func(h *header) { h.op = opRequest }},
		"a response":        {func(h *header) { h.op = opResponse }},
		"data beyond the credit": {
			func(h *header) { h.op, h.length = opData, window },
			func(h *header) { h.op, h.length = opData, 1 },
		},
		"data that is too long": {func(h *header) { h.op, h.length = opData, math.MaxUint32 }},
		"data behind the end": {
			func(h *header) { h.op, h.flags = opShutdown, noSend },
			func(h *header) { h.op, h.length = opData, 1 },
		},
	} {
		tb, s := opened(t)
		for i, change := range run {
			h := packetFrom(opData, 1000, 1883)
			change(&h)
			tb.receive(&h, make([]byte, window))
			if got := s.phase == broken; got != (i == len(run)-1) {
				t.Errorf("%s: step %d: broken: %v", name, i, got)
			}
		}
		if got := ops(drainPackets(tb)); !slices.Equal(got, []uint16{opReset}) || tb.count.violations != 1 {
			t.Errorf("%s: answered by %v, %d counted", name, got, tb.count.violations)
		}
		if err := s.writable(); !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("%s: Write says %v", name, err)
		}
		if len(tb.streams) != 0 || s.phase != gone {
			t.Errorf("%s: the stream is still there", name)
		}
	}
}

// This tests how a dialled stream handles each possible reply from the guest.
func TestDialed(t *testing.T) {
	for name, c := range map[string]struct {
		op   uint16
		asks bool
		want error
	}{
		"response":       {opResponse, true, nil},
		"reset":          {opReset, true, unix.ECONNREFUSED},
		"data":           {opData, true, unix.ECONNRESET},
		"shutdown":       {opShutdown, true, unix.ECONNRESET},
		"before request": {opResponse, false, unix.ECONNRESET},
	} {
		tb := newTable(testCID, new(counters))
		s, err := tb.dial(1883)
		if err != nil {
			t.Fatal(err)
		}
		if c.asks {
			if got := drainPackets(tb); len(got) != 1 || got[0].op != opRequest || got[0].dstPort != 1883 || got[0].alloc != window {
				t.Fatalf("the packets are %+v, want one request for port 1883 that offers the window", got)
			}
		}
		h := packetFrom(c.op, 1883, s.local)
		tb.receive(&h, nil)
		if !errors.Is(s.err, c.want) || (c.want == nil) != (s.phase == open) {
			t.Errorf("%s: %v, phase %d", name, s.err, s.phase)
		}
		tb.close(s, true, start)
		drainPackets(tb)
		if len(tb.streams) != 0 || tb.memory != 0 {
			t.Errorf("%s: %d streams, %d bytes are left", name, len(tb.streams), tb.memory)
		}
	}
}

// A source port need only be unique per guest port, and source ports wrap around.
func TestDialPorts(t *testing.T) {
	tb := newTable(testCID, new(counters))
	tb.port = vsockaddr.MaxPort - 1
	var got []uint32
	for range 3 {
		s, err := tb.dial(1)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, s.local)
	}
	tb.port = vsockaddr.MaxPort - 1
	s, err := tb.dial(1)
	if err != nil {
		t.Fatal(err)
	}
	got = append(got, s.local)
	if !slices.Equal(got, []uint32{vsockaddr.MaxPort, firstPort, firstPort + 1, firstPort + 2}) {
		t.Errorf("called from %d", got)
	}
}

// The guest may open at most maxInbound streams, and all streams together are limited by memoryOfGuest. A removed
// stream counts until its conn is closed.
func TestLimits(t *testing.T) {
	tb := newTable(testCID, new(counters))
	var calls []*stream
	for i := range uint32(maxInbound) {
		h := packetFrom(opRequest, i+1, 1883)
		s := tb.receive(&h, nil)
		if s == nil {
			t.Fatalf("call %d is refused", i)
		}
		tb.admit(s)
		calls = append(calls, s)
	}
	h := packetFrom(opRequest, 1<<20, 1883)
	if tb.receive(&h, nil) != nil || tb.count.refused != 1 {
		t.Error("one call too many is not refused")
	}
	n := 0
	for ; ; n++ {
		s, err := tb.dial(uint32(n + 1))
		if err != nil {
			if !errors.Is(err, unix.ENOBUFS) {
				t.Error(err)
			}
			break
		}
		if s.in.size != smallWindow {
			t.Fatalf("stream %d has a window of %d", n, s.in.size)
		}
	}
	if n != (memoryOfGuest-maxInbound*window)/smallWindow || tb.memory != memoryOfGuest {
		t.Errorf("%d streams are dialed, %d bytes given", n, tb.memory)
	}
	drainPackets(tb)
	// The guest resets a stream whose conn is still open, so nothing is freed yet.
	h = packetFrom(opReset, 1, 1883)
	tb.receive(&h, nil)
	h = packetFrom(opRequest, 1<<20, 1883)
	if tb.receive(&h, nil) != nil {
		t.Error("a stream that is held is not counted")
	}
	tb.close(calls[0], false, start)
	if tb.receive(&h, nil) == nil {
		t.Error("what is not held any more is still counted")
	}
}

// The reset queue stays bounded if the caller respects full. Closed streams do not accumulate in the table's
// lists.
func TestBoundedLists(t *testing.T) {
	tb := newTable(testCID, new(counters))
	n := 0
	for ; !tb.full(); n++ {
		h := packetFrom(opData, uint32(n+1), 1883)
		tb.receive(&h, nil)
	}
	if n != maxResets || len(drainPackets(tb)) != n || tb.full() {
		t.Errorf("full after %d", n)
	}
	for i := range uint32(1000) {
		h := packetFrom(opRequest, i+1, 1883)
		s := tb.receive(&h, nil)
		tb.admit(s)
		tb.close(s, false, start) // The stream now awaits the guest's confirmation.
		h.op = opReset
		tb.receive(&h, nil)
	}
	if tb.first != nil || tb.last != nil || len(tb.streams) != 0 || tb.memory != 0 || tb.calls != 0 {
		t.Errorf("%d streams, %d bytes, %d calls are left", len(tb.streams), tb.memory, tb.calls)
	}
	if len(tb.closing) > 2 {
		t.Errorf("%d ends are waited for", len(tb.closing))
	}
}

// Close sends a shutdown, which the guest confirms with a reset. Without that, the host resets the stream after
// closeTimeout.
func TestConfirmation(t *testing.T) {
	for _, confirms := range []bool{true, false} {
		tb, s := opened(t)
		tb.close(s, false, start)
		if got := drainPackets(tb); len(got) != 1 || got[0].op != opShutdown || got[0].flags != noMore {
			t.Fatalf("the packets are %+v, want one shutdown with the flags noMore", got)
		}
		if next := tb.expire(start.Add(closeTimeout - 1)); next != start.Add(closeTimeout) || len(tb.streams) != 1 {
			t.Errorf("looks again at %v", next)
		}
		if confirms {
			h := packetFrom(opReset, 1000, 1883)
			tb.receive(&h, nil)
		}
		if next := tb.expire(start.Add(closeTimeout)); !next.IsZero() {
			t.Errorf("looks again at %v", next)
		}
		if got := ops(drainPackets(tb)); confirms && got != nil || !confirms && !slices.Equal(got, []uint16{opReset}) {
			t.Errorf("confirmed %v: says %v", confirms, got)
		}
		if want := map[bool]uint64{true: 0, false: 1}[confirms]; tb.count.overdue != want || len(tb.streams) != 0 || tb.memory != 0 {
			t.Errorf("confirmed %v: %d overdue, %d streams", confirms, tb.count.overdue, len(tb.streams))
		}
	}
}

// A guest that shuts down both directions gets its reset immediately, and its earlier data can still be read.
func TestGuestEnds(t *testing.T) {
	tb, s := opened(t)
	h := packetFrom(opData, 1000, 1883)
	h.length = 5
	tb.receive(&h, []byte("hello"))
	for _, flags := range []uint32{noReceive, noSend} { // The flags accumulate.
		h = packetFrom(opShutdown, 1000, 1883)
		h.flags = flags
		tb.receive(&h, nil)
	}
	if got := ops(drainPackets(tb)); !slices.Equal(got, []uint16{opReset}) || len(tb.streams) != 0 {
		t.Errorf("says %v", got)
	}
	b := make([]byte, 10)
	if n, err := s.read(b); string(b[:n]) != "hello" || err != nil {
		t.Errorf("the stream delivers %q, %v, want hello", b[:n], err)
	}
	if _, err := s.read(b); err != io.EOF {
		t.Errorf("behind it: %v", err)
	}
	if err := s.writable(); err != unix.EPIPE {
		t.Errorf("Write says %v", err)
	}
}

// The host sends a credit update when half of the window has been freed, or on request. It sends one credit
// request when it runs out itself.
func TestCredit(t *testing.T) {
	tb, s := opened(t)
	h := packetFrom(opData, 1000, 1883)
	h.length = window
	tb.receive(&h, make([]byte, window))
	s.read(make([]byte, window/2-1))
	tb.ready(s)
	if got := drainPackets(tb); got != nil {
		t.Errorf("told too early: %+v", got)
	}
	s.read(make([]byte, 1))
	tb.ready(s)
	if got := drainPackets(tb); len(got) != 1 || got[0].op != opCreditUpdate || got[0].forwarded != window/2 || got[0].alloc != window {
		t.Errorf("the packets are %+v, want one credit update for half of the window", got)
	}
	h = packetFrom(opCreditRequest, 1000, 1883)
	h.alloc = 100
	tb.receive(&h, nil)
	if got := ops(drainPackets(tb)); !slices.Equal(got, []uint16{opCreditUpdate}) {
		t.Errorf("asked: %v", got)
	}
	s.out = make([]byte, 150)
	tb.ready(s)
	if got := drainPackets(tb); len(got) != 2 || got[0].length != 100 || got[1].op != opCreditRequest {
		t.Errorf("the packets are %+v, want 100 bytes and then a request for credit", got)
	}
	for _, forged := range []header{{alloc: 0}, {alloc: 50}, {alloc: 1 << 16, forwarded: 101}} {
		h = packetFrom(opCreditUpdate, 1000, 1883)
		h.alloc, h.forwarded = forged.alloc, forged.forwarded
		tb.receive(&h, nil)
		if got := drainPackets(tb); got != nil {
			t.Errorf("sent without credit: %+v", got)
		}
	}
	h = packetFrom(opCreditUpdate, 1000, 1883)
	h.alloc, h.forwarded = 100, 30
	tb.receive(&h, nil)
	if got := drainPackets(tb); len(got) != 2 || got[0].length != 30 || got[1].op != opCreditRequest {
		t.Errorf("the packets are %+v, want 30 bytes and then a request for credit", got)
	}
}

// A modelStream models the guest's end of a stream, and records what both applications wrote and read.
type modelStream struct {
	s            *stream
	guest, local uint32
	open         bool // whether the guest has received the response

	toHost, toGuest     []byte // as written
	gotHost, gotGuest   []byte // as read
	sent, forwarded     uint32 // the guest's byte counters
	hostAlloc, hostForw uint32
	held                []byte // received by the guest, but not yet read
	alloc               uint32
	ends, hostEnds      uint32 // the guest's shutdown flags, and those that it has received from the host
	reset               bool   // whether either side has reset the stream
	closed              bool   // the host's application closed it
}

func (m *modelStream) header(op uint16) header {
	h := packetFrom(op, m.guest, m.local)
	h.alloc, h.forwarded = m.alloc, m.forwarded
	return h
}

// In any interleaving of valid operations, data arrives in order, neither side exceeds the other's credit, and no
// state remains at the end.
func TestInterleavings(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		tb := newTable(testCID, new(counters))
		var streams []*modelStream
		next := byte(0)
		data := func(n int) (b []byte) {
			for range n {
				b = append(b, next)
				next = (next + 1) % 251 // 251 does not divide the window sizes.
			}
			return b
		}
		pick := func(t *rapid.T) *modelStream {
			if len(streams) == 0 {
				t.Skip("no stream")
			}
			return rapid.SampledFrom(streams).Draw(t, "stream")
		}
		send := func(m *modelStream, h header, payload []byte) {
			h.length = uint32(len(payload))
			tb.receive(&h, payload)
			if m.s.in.n > m.s.in.size {
				t.Fatalf("%d bytes are held", m.s.in.n)
			}
		}
		deliver := func(t *rapid.T, room int) bool {
			var h header
			payload, s, ok := tb.next(room, &h)
			if !ok {
				return false
			}
			i := slices.IndexFunc(streams, func(m *modelStream) bool { return m.s == s })
			if i < 0 {
				return true // The packet is for a stream that the model has dropped.
			}
			m := streams[i]
			m.hostAlloc, m.hostForw = h.alloc, h.forwarded
			switch h.op {
			case opResponse:
				m.open = true
			case opRequest:
				m.open = true
				send(m, m.header(opResponse), nil)
			case opReset:
				m.reset = true
			case opShutdown:
				m.hostEnds |= h.flags
				if m.hostEnds == noMore {
					m.reset = true
					send(m, m.header(opReset), nil)
				}
			case opData:
				if m.hostEnds&noSend != 0 {
					t.Fatal("data behind the end")
				}
				m.held = append(m.held, payload...)
				if uint32(len(m.held)) > m.alloc {
					t.Fatalf("%d bytes are sent to a guest with room for %d", len(m.held), m.alloc)
				}
			case opCreditRequest:
				send(m, m.header(opCreditUpdate), nil)
			}
			return true
		}
		hostReads := func(m *modelStream, n int) {
			b := make([]byte, n)
			n, _ = m.s.read(b)
			m.gotHost = append(m.gotHost, b[:n]...)
			tb.ready(m.s)
			if !bytes.HasPrefix(m.toHost, m.gotHost) {
				t.Fatal("the host reads what was not sent, or in another order")
			}
		}
		guestReads := func(m *modelStream, n int) {
			n = min(n, len(m.held))
			m.gotGuest = append(m.gotGuest, m.held[:n]...)
			m.held = m.held[n:]
			m.forwarded += uint32(n)
			if !bytes.HasPrefix(m.toGuest, m.gotGuest) {
				t.Fatal("the guest reads what was not sent, or in another order")
			}
			if m.open && !m.reset {
				send(m, m.header(opCreditUpdate), nil)
			}
		}
		actions := map[string]func(*rapid.T){
			"guest calls": func(t *rapid.T) {
				m := &modelStream{guest: uint32(len(streams) + 1), local: 1883, alloc: rapid.Uint32Range(1, 300).Draw(t, "alloc")}
				h := m.header(opRequest)
				m.s = tb.receive(&h, nil)
				tb.admit(m.s)
				streams = append(streams, m)
			},
			"host dials": func(t *rapid.T) {
				m := &modelStream{guest: 1883, alloc: rapid.Uint32Range(1, 300).Draw(t, "alloc")}
				m.s, _ = tb.dial(1883)
				m.local = m.s.local
				streams = append(streams, m)
			},
			"guest writes": func(t *rapid.T) {
				m := pick(t)
				if !m.open || m.reset || m.ends&noSend != 0 || m.hostEnds&noReceive != 0 {
					t.Skip("not writable")
				}
				credit := int(m.hostAlloc - (m.sent - m.hostForw))
				n := credit
				if !rapid.Bool().Draw(t, "all") {
					n = rapid.IntRange(0, credit).Draw(t, "n")
				}
				b := data(n)
				m.sent += uint32(len(b))
				m.toHost = append(m.toHost, b...)
				send(m, m.header(opData), b)
			},
			"host writes": func(t *rapid.T) {
				m := pick(t)
				if m.s.phase != open || m.s.writable() != nil || len(m.s.out) > 0 {
					t.Skip("not writable")
				}
				m.s.out = data(rapid.IntRange(1, 500).Draw(t, "n"))
				m.toGuest = append(m.toGuest, m.s.out...)
				tb.ready(m.s)
			},
			"guest hears":  func(t *rapid.T) { deliver(t, rapid.IntRange(1, 200).Draw(t, "room")) },
			"host reads":   func(t *rapid.T) { hostReads(pick(t), rapid.IntRange(1, 2*window).Draw(t, "n")) },
			"guest reads":  func(t *rapid.T) { guestReads(pick(t), rapid.IntRange(1, 300).Draw(t, "n")) },
			"time":         func(t *rapid.T) { tb.expire(start) },
			"much time":    func(t *rapid.T) { tb.expire(start.Add(closeTimeout)) },
			"host's end":   func(t *rapid.T) { m := pick(t); m.s.end(noSend); tb.ready(m.s) },
			"host closes":  func(t *rapid.T) { m := pick(t); m.closed = true; tb.close(m.s, false, start) },
			"host resets":  func(t *rapid.T) { m := pick(t); m.closed = true; tb.close(m.s, true, start) },
			"guest resets": func(t *rapid.T) { m := pick(t); m.reset = true; send(m, m.header(opReset), nil) },
			"guest's end": func(t *rapid.T) {
				m := pick(t)
				if !m.open || m.reset {
					t.Skip("not open")
				}
				m.ends |= rapid.Uint32Range(1, 3).Draw(t, "flags")
				h := m.header(opShutdown)
				h.flags = m.ends
				send(m, h, nil)
			},
			"": func(t *rapid.T) {
				if tb.count.violations > 0 {
					t.Fatal("a guest that keeps the rules is taken to break them")
				}
			},
		}
		t.Repeat(actions)
		settle(streams, func() bool { return deliver(t, 100) }, hostReads, guestReads)
		for _, m := range streams {
			whole := !m.reset && !m.closed && m.s.err == nil && m.ends == 0
			if whole && (!bytes.Equal(m.gotHost, m.toHost) || m.s.ends == 0 && !bytes.Equal(m.gotGuest, m.toGuest)) {
				t.Fatal("bytes have not arrived")
			}
			if whole && m.open && m.sent-m.hostForw >= m.hostAlloc {
				t.Fatal("a guest is without credit though all was read")
			}
			tb.close(m.s, false, start)
		}
		settle(streams, func() bool { return deliver(t, 100) }, hostReads, guestReads)
		tb.expire(start.Add(closeTimeout))
		for deliver(t, 100) {
		}
		if len(tb.streams) != 0 || tb.memory != 0 || tb.calls != 0 || tb.first != nil || len(tb.closing) != 0 {
			t.Fatalf("%d streams (%v), %d bytes, %d calls are left", len(tb.streams), maps.Keys(tb.streams), tb.memory, tb.calls)
		}
	})
}

// settle lets both sides read until no more data moves.
func settle(streams []*modelStream, deliver func() bool, hostReads, guestReads func(*modelStream, int)) {
	for {
		before := 0
		for _, m := range streams {
			before += len(m.gotHost) + len(m.gotGuest)
		}
		for deliver() {
		}
		after := 0
		for _, m := range streams {
			hostReads(m, window)
			guestReads(m, window)
			after += len(m.gotHost) + len(m.gotGuest)
		}
		if before == after {
			return
		}
	}
}
