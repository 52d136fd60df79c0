package stream

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"
	"time"
)

func TestOpeningCostsNoRoundTrip(t *testing.T) {
	p := newPair(t)
	client, _ := p.site.Open(p.now, keyOf(1), prompt)
	client.Write(p.now, []byte("hello"), prompt)
	client.CloseWrite(p.now, prompt)
	p.pass(p.site)
	server := p.hub.accepted[0]
	if want := (Key{Local: keyOf(1).Remote, Remote: keyOf(1).Local}); server.Key() != want {
		t.Errorf("key %v", server.Key())
	}
	p.wantRead(server, "hello", io.EOF)

	server.Write(p.now, []byte("after the half-close"), prompt)
	server.CloseWrite(p.now, prompt)
	server.Close(p.now, prompt)
	p.pass(p.hub)
	p.wantRead(client, "after the half-close", io.EOF)
	client.Close(p.now, prompt)
	p.settle()
	p.wantNothingHeld()
}

func TestDataPrecedesAReset(t *testing.T) {
	for _, halfClosed := range []bool{false, true} {
		p := newPair(t)
		client, server := p.connect(1)
		client.Write(p.now, []byte("last words"), Delivery{Wait: time.Minute, Kind: OneWay})
		if halfClosed {
			client.CloseWrite(p.now, prompt)
		}
		client.Reset(p.now, prompt)
		client.Close(p.now, prompt)
		p.settle()
		p.wantRead(server, "last words", ErrReset)
		if server.Err() == nil || server.Write(p.now, []byte("x"), prompt) != 0 {
			t.Error("a reset stream can be written to")
		}
		server.Close(p.now, prompt)
		p.wantNothingHeld()
	}
}

func TestDataForAClosedStreamResetsIt(t *testing.T) {
	p := newPair(t)
	client, server := p.connect(1)
	client.CloseWrite(p.now, prompt)
	client.Close(p.now, prompt)
	p.settle()
	p.wantRead(server, "", io.EOF)
	server.Write(p.now, []byte("nobody reads this"), prompt)
	p.settle()
	p.wantRead(server, "", ErrReset)
}

func TestSlowReaderHoldsUpOnlyItself(t *testing.T) {
	p := newPair(t)
	slow, slowServer := p.connect(1)
	other, otherServer := p.connect(2)
	if n := slow.Write(p.now, make([]byte, InitialWindow+1), prompt); n != InitialWindow {
		t.Fatalf("wrote %d bytes", n)
	}
	p.settle()
	if slow.Room() != 0 {
		t.Fatal("an acknowledgement gave credit")
	}
	other.Write(p.now, []byte("hello"), prompt)
	p.settle()
	p.wantRead(otherServer, "hello", nil)

	slowServer.Consume(p.now, InitialWindow/4)
	if p.hub.Deadline() != Never {
		t.Error("a quarter of the window caused a frame")
	}
	slowServer.Consume(p.now, InitialWindow/4)
	if p.hub.Deadline() != p.now {
		t.Error("half of the window did not cause a frame")
	}
	p.pass(p.hub)
	if n := slow.Write(p.now, make([]byte, InitialWindow), prompt); n != InitialWindow/2 {
		t.Errorf("wrote %d bytes after the credit", n)
	}
}

// transfer sends for a number of round trips, and returns the bytes of the last one.
func (p *pair) transfer(client, server *Stream, trips int, interval time.Duration) (n int) {
	data := make([]byte, 2*MaxWindow)
	for range trips {
		n = client.Write(p.now, data, prompt)
		p.pass(p.site)
		p.now += interval
		p.read(server)
		p.pass(p.hub)
	}
	return n
}

func TestWindowFollowsTheRate(t *testing.T) {
	p := newPair(t)
	client, server := p.connect(1)
	if n := p.transfer(client, server, 12, 100*ms); n != MaxWindow {
		t.Errorf("a transfer reached %d bytes per round trip", n)
	}
	if n := p.transfer(client, server, 10, time.Minute); n != InitialWindow || p.hub.budget.Used() != Cost || p.site.budget.Used() != Cost {
		t.Errorf("a slow stream kept %d bytes of credit, and %d and %d reserved", n, p.site.budget.Used(), p.hub.budget.Used())
	}
}

// Frames in the other direction return the credit so early that half of it is never used up.
func TestWindowGrowsBesideOtherTraffic(t *testing.T) {
	for interval, want := range map[time.Duration]int64{100*ms - 1: 2 * InitialWindow, 100 * ms: InitialWindow} {
		p := newPair(t)
		client, server := p.connect(1)
		for range 4 {
			client.Write(p.now, make([]byte, InitialWindow/4), prompt)
			p.pass(p.site)
			p.now += interval
			p.read(server)
			p.pass(p.hub)
		}
		if server.in.window != want {
			t.Errorf("with a quarter of the window every %v, it is %d bytes, want %d", interval, server.in.window, want)
		}
	}
}

// The server's last bytes, such as a TLS close_notify, travel in a frame that nothing acknowledges.
func TestClosedStreamReservesMemoryOnlyForALargeBuffer(t *testing.T) {
	p := newPair(t)
	client, server := p.connect(1)
	large := strings.Repeat("x", maxIdleBuffer+1)
	client.Write(p.now, []byte(large), prompt)
	client.CloseWrite(p.now, prompt)
	client.Close(p.now, prompt)
	p.pass(p.site)
	if used := p.site.budget.Used(); used != Cost {
		t.Errorf("%d bytes are reserved for unacknowledged data", used)
	}
	p.wantRead(server, large, io.EOF)
	server.Write(p.now, []byte(large[1:]), prompt)
	server.CloseWrite(p.now, prompt)
	server.Close(p.now, prompt)
	if f := p.pass(p.hub); f.asks || p.site.budget.Used() != 0 || p.hub.budget.Used() != 0 {
		t.Errorf("%d and %d bytes are reserved after a last frame that asks: %v", p.site.budget.Used(), p.hub.budget.Used(), f.asks)
	}
	p.settle()
	p.wantNothingHeld()
}

func TestTransfersStayWithinThePool(t *testing.T) {
	p := newPair(t)
	const limit = 20 * Cost
	pool := p.hub.budget.Pool
	pool.SetLimit(limit)
	client, server := p.connect(1)
	p.transfer(client, server, 12, 100*ms)
	if used := pool.Used(); used <= Cost || used > limit/2 {
		t.Errorf("a transfer took %d of %d bytes", used, limit)
	}
}

func TestTransfersLeaveRoomForNewStreams(t *testing.T) {
	p := newPair(t)
	const limit = 20 * Cost
	p.hub.budget.SetLimit(limit)
	client, server := p.connect(1)
	p.transfer(client, server, 12, 100*ms)
	if used := p.hub.budget.Used(); used <= Cost || used > limit/2 {
		t.Errorf("a transfer reserved %d of %d bytes", used, limit)
	}
}

func TestFullSendBufferAsksForAnAcknowledgement(t *testing.T) {
	p := newPair(t)
	p.site.budget.SetLimit(Cost)
	client, _ := p.connect(1)
	if n := client.Write(p.now, make([]byte, InitialWindow), Delivery{Wait: time.Minute, Kind: OneWay}); n != minSendBuffer || p.site.Deadline() != p.now {
		t.Fatalf("wrote %d bytes, due at %v", n, p.site.Deadline())
	}
	if !p.pass(p.site).asks || p.hub.Deadline() != p.now {
		t.Fatal("the peer need not answer at once")
	}
	p.pass(p.hub)
	if client.Room() != minSendBuffer {
		t.Errorf("room for %d bytes", client.Room())
	}
}

func TestMemoryLimitAtEitherEnd(t *testing.T) {
	p := newPair(t)
	var gateway Budget
	gateway.SetLimit(2 * Cost)
	p.site.budget.Parent = &gateway
	p.hub.budget.SetLimit(Cost)
	p.connect(1)
	refused, _ := p.site.Open(p.now, keyOf(2), prompt)
	if _, err := p.site.Open(p.now, keyOf(3), prompt); err != ErrFull {
		t.Fatalf("past the gateway's budget: %v", err)
	}
	p.settle()
	p.wantRead(refused, "", ErrReset)
	refused.Close(p.now, prompt)
	if gateway.Used() != Cost || p.hub.Len() != 1 {
		t.Fatalf("%d bytes reserved, %d streams at the hub", gateway.Used(), p.hub.Len())
	}
	if err := p.site.CanOpen(p.now+refusalPause-1, keyOf(3)); err != ErrFull {
		t.Errorf("after a refusal: %v", err)
	}
	if err := p.site.CanOpen(p.now+refusalPause, keyOf(3)); err != nil {
		t.Errorf("after the pause: %v", err)
	}
}

func TestForbiddenStreamsAreReset(t *testing.T) {
	p := newPair(t)
	old, oldServer := p.connect(1)
	p.hub.forbid = true
	fresh, _ := p.site.Open(p.now, keyOf(2), prompt)
	old.Write(p.now, []byte("secret"), prompt)
	p.settle()
	for _, s := range []*Stream{old, oldServer, fresh} {
		p.wantRead(s, "", ErrReset)
	}
	if len(p.hub.accepted) != 1 || p.site.CanOpen(p.now, keyOf(3)) != nil {
		t.Error("a forbidden stream was accepted, or counted as a lack of memory")
	}
}

func TestNumberOfStreamsIsBounded(t *testing.T) {
	p := newPair(t)
	for port := range uint16(MaxStreams) {
		if _, err := p.site.Open(p.now, keyOf(port), prompt); err != nil {
			t.Fatalf("opening a stream from port %v: %v", port, err)
		}
	}
	if _, err := p.site.Open(p.now, keyOf(MaxStreams), prompt); err != ErrFull {
		t.Errorf("past the bound: %v", err)
	}
	for i := range uint32(maxAccepted + 1) {
		_, err := p.hub.Receive(p.now, &Segment{Key: keyOf(uint16(i)), flags: flagSYN, seq: (i + 1) * isnFactor}, false)
		if (err == ErrFlood) != (i == maxAccepted) {
			t.Fatalf("stream %d: %v", i, err)
		}
	}
}

func TestBrokenRulesResetOnlyTheirStream(t *testing.T) {
	for name, change := range map[string]func(*Segment){
		"a gap":                  func(g *Segment) { g.seq++ },
		"beyond the credit":      func(g *Segment) { g.payload = make([]byte, InitialWindow+1) },
		"acknowledges too much":  func(g *Segment) { g.ack++ },
		"a second SYN with data": func(g *Segment) { g.flags |= flagSYN },
		"nothing":                func(g *Segment) { g.payload = make([]byte, InitialWindow) },
	} {
		p := newPair(t)
		client, server := p.connect(1)
		_, other := p.connect(2)
		client.Write(p.now, []byte("x"), prompt)
		var g Segment
		g.Parse(p.site.Next(nil, p.now, 9, false))
		change(&g)
		p.hub.Receive(p.now, &g, true)
		if reset := server.Err() != nil; reset != (name != "nothing") || other.Err() != nil {
			t.Errorf("%s: %v, and %v for the other stream", name, server.Err(), other.Err())
		}
	}
}

func TestSamePortsAgain(t *testing.T) {
	p := newPair(t)
	first, firstServer := p.connect(1)
	first.Close(p.now, Delivery{Wait: time.Minute, Kind: OneWay})
	if err := p.site.CanOpen(p.now, keyOf(1)); err != ErrInUse || p.site.Deadline() != p.now {
		t.Fatalf("%v, due at %v", err, p.site.Deadline())
	}
	// The hub decodes and acknowledges the reset, but sends old data before it delivers it.
	firstServer.Write(p.now, []byte("stale"), prompt)
	p.send(p.site, 9, false)
	p.site.Heard(p.now, p.site.written, 0)
	second, err := p.site.Open(p.now, keyOf(1), prompt)
	if err != nil {
		t.Fatal(err)
	}
	p.send(p.site, 9, false)
	p.pass(p.hub)
	p.wantRead(second, "", nil)
	p.settle()
	p.hub.accepted[1].Write(p.now, []byte("new"), prompt)
	p.settle()
	p.wantRead(second, "new", nil)
	p.wantRead(firstServer, "", ErrReset)
}

func TestResentOpenIsNoSecondConnection(t *testing.T) {
	p := newPair(t)
	client, _ := p.site.Open(p.now, keyOf(1), prompt)
	client.Write(p.now, []byte("once"), prompt)
	client.Close(p.now, prompt)
	p.pass(p.site) // The hub forgets the stream, and its acknowledgement is lost.
	p.newEpoch()
	if f := p.pass(p.site); len(f.segments) != 3 || len(p.hub.accepted) != 1 {
		t.Errorf("%d segments resent, %d streams accepted", len(f.segments), len(p.hub.accepted))
	}
}

func TestSparseStreamsOvertakeTransfers(t *testing.T) {
	p := newPair(t)
	bulk, _ := p.connect(1)
	alarm, alarmServer := p.connect(2)
	bulk.Write(p.now, make([]byte, InitialWindow), prompt)
	alarm.Write(p.now, []byte("fire"), prompt)
	if f := p.send(p.site, 9, true); len(f.segments) != 1 || p.site.Deadline() > p.now {
		t.Errorf("%d segments entered a full link, and the rest is due at %v", len(f.segments), p.site.Deadline())
	}
	p.send(p.site, 2, false)
	alarm.Write(p.now, []byte("!"), prompt)
	p.send(p.site, 1, false)
	for p.receive(p.hub) {
	}
	p.wantRead(alarmServer, "fire!", nil)
}

func TestAnswerToAFlushShowsABacklog(t *testing.T) {
	p := newPair(t)
	bulk, _ := p.connect(1)
	bulk.Write(p.now, make([]byte, InitialWindow), prompt)
	p.hub.Flush(p.now)
	p.pass(p.hub)
	for _, want := range []int{1, 0} {
		if f := p.send(p.site, 1, true); len(f.segments) != want {
			t.Errorf("%d segments entered a full link, want %d", len(f.segments), want)
		}
	}
}

func TestSessionResetEndsAllStreams(t *testing.T) {
	p := newPair(t)
	client, server := p.connect(1)
	client.Write(p.now, []byte("arrived"), prompt)
	p.settle()
	notified := false
	client.Notify = func() { notified = true }
	p.site.Reset()
	p.hub.Reset()
	p.wantRead(server, "arrived", ErrReset)
	if client.Err() == nil || !notified {
		t.Error("the client was not told")
	}
	client.Close(p.now, prompt)
	server.Close(p.now, prompt)
	p.newEpoch()
	p.settle()
	p.wantNothingHeld()
	p.connect(1)
}

// TestEveryByteArrivesOnce interleaves writes, reads, partial frames and lost epochs at random.
func TestEveryByteArrivesOnce(t *testing.T) {
	for seed := range uint64(60) {
		random, p := rand.New(rand.NewPCG(seed, 0)), newPair(t)
		if seed%3 == 0 {
			p.site.budget.SetLimit(8 * Cost) // Send buffers cannot grow.
		}
		type half struct {
			stream *Stream
			unsent []byte
			got    []byte
			done   bool
		}
		const streams = 8
		content := func(port uint16, fromClient bool) []byte {
			r := rand.New(rand.NewPCG(seed, uint64(port)))
			b := make([]byte, 1<<r.IntN(17)-1)
			for i := range b {
				b[i] = byte(i / 7 * int(port))
			}
			if fromClient {
				return b
			}
			return b[len(b)/3:]
		}
		var halves []*half
		for opened, adopted, step := uint16(0), 0, 0; opened < streams || p.site.Len()+p.hub.Len() > 0 || p.site.budget.Used()+p.hub.budget.Used() > 0; step++ {
			if step > 100_000 {
				t.Fatalf("seed %d: no progress", seed)
			}
			p.now += ms
			for ; adopted < len(p.hub.accepted); adopted++ {
				s := p.hub.accepted[adopted]
				halves = append(halves, &half{stream: s, unsent: content(s.Key().Remote.Port(), false)})
			}
			e := []*end{p.site, p.hub}[random.IntN(2)]
			switch r := random.IntN(200); {
			case r == 0:
				p.newEpoch()
			case r < 10 && opened < streams:
				opened++
				s, err := p.site.Open(p.now, keyOf(opened), prompt)
				if err != nil {
					t.Fatalf("seed %v: opening a stream: %v", seed, err)
				}
				halves = append(halves, &half{stream: s, unsent: content(opened, true)})
			case r < 40 && (e.Deadline() <= p.now || e.asked):
				p.send(e, random.IntN(12), random.IntN(4) == 0)
			case r < 80:
				p.receive(e)
			case len(halves) > 0:
				h := halves[random.IntN(len(halves))]
				if h.done {
					break
				}
				s := h.stream
				h.unsent = h.unsent[s.Write(p.now, h.unsent[:min(len(h.unsent), 1+random.IntN(9000))], Delivery{Wait: 20 * ms, Kind: Request}):]
				if len(h.unsent) == 0 {
					s.CloseWrite(p.now, Delivery{Kind: Request})
				}
				b, err := s.Peek()
				b = b[:min(len(b), random.IntN(9000))]
				h.got = append(h.got, b...)
				s.Consume(p.now, len(b))
				if err == ErrReset {
					t.Fatalf("seed %d: %v", seed, err)
				}
				h.done = err == io.EOF && len(h.unsent) == 0
				if h.done {
					s.Close(p.now, prompt)
				}
			}
		}
		if len(halves) != 2*streams {
			t.Fatalf("seed %d: %d ends", seed, len(halves))
		}
		for _, h := range halves {
			key := h.stream.Key()
			if want := content(min(key.Local.Port(), key.Remote.Port()), !h.stream.opener); !bytes.Equal(h.got, want) {
				t.Fatalf("seed %d: %v got %d bytes, want %d", seed, key, len(h.got), len(want))
			}
		}
	}
}

func TestCreditAndSequenceNumbersWrap(t *testing.T) {
	p := newPair(t)
	client, server := p.connect(1)
	// Both ends jump to just before 2^32 bytes, where the credit field wraps as well.
	const jump = 1<<32 - 2*InitialWindow
	out, in := &client.out, &server.in
	for _, n := range []*int64{&out.written, &out.acked, &out.next, &out.unsent, &out.limit, &in.next, &in.consumed, &in.limit} {
		*n += jump
	}
	for range 8 {
		text := strings.Repeat("x", InitialWindow/2)
		client.Write(p.now, []byte(text), prompt)
		p.settle()
		p.wantRead(server, text, nil)
		p.settle()
	}
}

func TestSegmentsRoundTrip(t *testing.T) {
	if factor := isnFactor; factor*isnInverse != 1 {
		t.Fatal("isnInverse is not the inverse")
	}
	v6 := Key{netip.MustParseAddrPort("[fd00::1]:40000"), netip.MustParseAddrPort("[fd01::1]:1883")}
	for hopLimit, key := range map[int]Key{8: keyOf(7), hopLimit6: v6} {
		b := appendSegment(nil, &Segment{Key: key, flags: flagACK, seq: 1, ack: 2, credit: 3, payload: []byte("data")})
		var g Segment
		if !g.Parse(b) || g.Key != (Key{key.Remote, key.Local}) || g.flags != flagACK || g.seq != 1 || g.ack != 2 || g.credit != 3 || string(g.payload) != "data" {
			t.Errorf("%x is %+v", b, g)
		}
		if g.Parse(b[:len(b)-len("data")-1]) {
			t.Error("a short packet is a segment")
		}
		b[hopLimit] = 1
		if g.Parse(b) {
			t.Error("a host's packet is a segment")
		}
	}
}

func TestSmallMessagesAllocateNothing(t *testing.T) {
	p := newPair(t)
	client, server := p.connect(1)
	message, buf, frame := make([]byte, 100), make([]byte, 0, 2000), p.site.written
	var g Segment
	if n := testing.AllocsPerRun(1000, func() {
		frame++
		client.Write(p.now, message, prompt)
		g.Parse(p.site.Next(buf, p.now, frame, false))
		p.site.Flushed(p.now, frame, 10, false)
		p.hub.Receive(p.now, &g, true)
		server.Consume(p.now, len(message))
		if b := p.hub.Next(buf, p.now, frame, false); g.Parse(b) {
			p.site.Receive(p.now, &g, true)
		}
		p.site.Heard(p.now, frame, 0)
	}); n != 0 {
		t.Errorf("%v allocations per message", n)
	}
}

// FuzzSession gives a session arbitrary packets. It must stay within its budget, and end up empty.
func FuzzSession(f *testing.F) {
	p := newPair(f)
	client, _ := p.site.Open(p.now, keyOf(1), prompt)
	client.Write(p.now, []byte("hello"), prompt)
	client.CloseWrite(p.now, prompt)
	client.Reset(p.now, prompt)
	var seed []byte
	for _, b := range p.send(p.site, 9, false).segments {
		seed = append(append(seed, byte(len(b))), b...)
	}
	f.Add(seed)
	f.Fuzz(func(t *testing.T, input []byte) {
		p := newPair(t)
		p.hub.budget.SetLimit(3 * Cost)
		var streams []*Stream
		for len(input) > 0 {
			n := min(int(input[0]), len(input)-1)
			var g Segment
			if g.Parse(input[1 : 1+n]) {
				if s, _ := p.hub.Receive(p.now, &g, true); s != nil {
					streams = append(streams, s)
					s.Write(p.now, input, prompt)
				}
			}
			p.send(p.hub, n%3, false)
			input = input[1+n:]
			if p.hub.budget.Used() > 3*Cost {
				t.Fatal("the budget is exceeded")
			}
		}
		for _, s := range streams {
			p.read(s)
			s.Close(p.now, prompt)
		}
		p.send(p.hub, 1<<20, false)
		p.hub.Heard(p.now, p.hub.written, 0)
		p.wantNothingHeld()
	})
}
