package stream

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"
)

func (p *pair) open(port uint16) *Stream {
	p.t.Helper()
	s, err := p.site.Open(p.now, keyOf(port), prompt)
	if err != nil {
		p.t.Fatal(err)
	}
	return s
}

func TestOutcomeReachesTheOpener(t *testing.T) {
	for _, want := range []Outcome{Connected, Refused, Unreachable, TimedOut, NoRoom} {
		p := newPair(t)
		client, _ := p.site.Ask(p.now, keyOf(1))
		p.settle()
		server := p.hub.accepted[0]
		if client.Outcome() != Pending {
			t.Fatalf("the outcome is %v before the server has answered", client.Outcome())
		}
		if want == Connected {
			server.Connect(p.now, prompt)
		} else {
			server.Refuse(p.now, want)
		}
		if p.hub.Deadline() != p.now {
			t.Errorf("%v waits", want)
		}
		p.send(p.hub, 1, false)
		p.newEpoch() // That frame is lost.
		p.pass(p.hub)
		if client.Outcome() != want || (client.Err() == nil) != (want == Connected) {
			t.Errorf("%v arrived as %v, %v", want, client.Outcome(), client.Err())
		}
		if full := p.site.CanOpen(p.now, keyOf(2)) == ErrFull; full != (want == NoRoom) {
			t.Errorf("after %v, the peer counts as full: %v", want, full)
		}
	}
}

// A client waits for both frames with its TCP handshake. Without any wait, each client of a storm would cost two frames.
func TestAskingAndAcceptingWaitOnlyBriefly(t *testing.T) {
	for burst, want := range map[time.Duration]time.Duration{ms: ms, 2 * ms: 2 * ms, 3 * ms: 2 * ms, 25 * ms: 2 * ms} {
		p := newPair(t)
		p.site.SetBurst(burst)
		p.hub.SetBurst(burst)
		wantOneFrame := func(e *end, act func(client uint16)) {
			t.Helper()
			began := p.now
			act(0)
			p.now += want / 2
			act(1)
			if wait := e.Deadline() - began; wait != want {
				t.Errorf("with a burst of %v, the frame waits for %v, want %v", burst, wait, want)
			}
			if f := p.pass(e); len(f.segments) != 2 {
				t.Errorf("with a burst of %v, the frame has %d segments, want 2", burst, len(f.segments))
			}
		}
		wantOneFrame(p.site, func(client uint16) {
			if _, err := p.site.Ask(p.now, keyOf(1+client)); err != nil {
				t.Fatal(err)
			}
		})
		wantOneFrame(p.hub, func(client uint16) { p.hub.accepted[client].Connect(p.now, Delivery{Wait: burst, Kind: Reply}) })
	}
}

func TestOutcomeThatNobodyAwaitsCostsNoFrame(t *testing.T) {
	p := newPair(t)
	client, server := p.connect(1)
	server.Connect(p.now, prompt)
	if p.hub.Deadline() != Never {
		t.Error("a frame is due")
	}
	p.pass(p.hub)
	if client.Outcome() != Connected {
		t.Errorf("the next frame brought %v", client.Outcome())
	}
}

func TestUnknownOutcomeIsARefusal(t *testing.T) {
	for _, code := range []uint16{0, uint16(Connected), uint16(NoRoom) + 1, 256 + uint16(NoRoom)} {
		if got := (&Segment{flags: flagsRefusal, credit: code}).outcome(); got != Refused {
			t.Errorf("code %d is %v", code, got)
		}
	}
}

func TestUnsentOpeningIsDropped(t *testing.T) {
	p := newPair(t)
	p.open(1).Close(p.now, prompt)
	if f := p.pass(p.site); len(f.segments) != 0 {
		t.Errorf("%d segments", len(f.segments))
	}
	p.wantNothingHeld()
}

func TestHintSurvivesAnEpoch(t *testing.T) {
	p := newPair(t)
	client, server := p.connect(1)
	server.Write(p.now, []byte("x"), prompt)
	p.settle()
	room := server.out.limit
	client.SetHint(30000)
	if p.site.Deadline() != Never {
		t.Error("the hint does not wait for a frame")
	}
	client.Hasten(p.now, prompt)
	if p.site.Deadline() != p.now {
		t.Error("the hint was not hastened")
	}
	p.send(p.site, 1, false)
	p.newEpoch()
	p.settle()
	if server.Hint() != 30000 || server.out.limit != room {
		t.Errorf("the hint is %d, and the credit went from %d to %d", server.Hint(), room, server.out.limit)
	}
}

// The writer has used up its credit, so nothing else would ever make the reader send it again.
func TestCreditIsResentInANewEpoch(t *testing.T) {
	p := newPair(t)
	client, server := p.connect(1)
	server.Write(p.now, []byte("x"), prompt)
	p.settle()
	client.Write(p.now, make([]byte, InitialWindow), prompt)
	p.settle()
	p.read(server)
	if f := p.send(p.hub, 1<<20, false); len(f.segments) != 1 || client.Room() != 0 {
		t.Fatalf("%d segments of credit, and room for %d bytes", len(f.segments), client.Room())
	}
	p.newEpoch()
	p.settle()
	if client.Room() == 0 {
		t.Error("the writer is stuck")
	}
}

func TestFollowerDoesNotOvertake(t *testing.T) {
	backlog := strings.Repeat("x", 3*MaxSegment)
	for name, disturb := range map[string]func(*pair){
		"an open link": func(*pair) {},
		"a full link":  func(p *pair) { p.send(p.site, 1<<20, true) },
		"a new epoch": func(p *pair) {
			p.send(p.site, 1<<20, false)
			p.newEpoch()
		},
	} {
		p := newPair(t)
		leader, old := p.connect(1)
		leader.Write(p.now, []byte(backlog), prompt)
		leader.CloseWrite(p.now, prompt)
		p.send(p.site, 1, false)
		p.receive(p.hub)
		follower := p.open(2)
		follower.Follow(leader)
		follower.Write(p.now, []byte("hello"), prompt)
		disturb(p)
		hasBytes := func() bool { return len(p.hub.accepted) == 2 && p.hub.accepted[1].in.data.len() > 0 }
		for i := 0; i < 20 && !hasBytes(); i++ {
			if !p.receive(p.hub) {
				p.send(p.site, 1, false)
			}
		}
		if got, err := p.read(old); !hasBytes() || got != backlog || err != io.EOF {
			t.Errorf("%s: the follower arrived: %v, after %d bytes and %v", name, hasBytes(), len(got), err)
		}
	}
}

func TestFollowerInheritsTheLeaderOfAStreamThatHasGone(t *testing.T) {
	for _, goesFirst := range []bool{false, true} {
		p := newPair(t)
		upload, _ := p.connect(1)
		abandoned, _ := p.connect(2)
		follower, _ := p.connect(3)
		upload.Write(p.now, make([]byte, 3*MaxSegment), prompt)
		abandoned.Follow(upload)
		abandoned.Write(p.now, []byte("hello"), prompt)
		if goesFirst {
			abandoned.detach()
		}
		follower.Follow(abandoned)
		abandoned.detach()
		follower.Write(p.now, []byte("hello"), prompt)
		for follower.Unsent() > 0 {
			p.send(p.site, 1, false)
		}
		if n := upload.Unsent(); n > 0 {
			t.Errorf("gone first %v: the follower has overtaken %d bytes", goesFirst, n)
		}
	}
}

func TestNewStreamReplacesOneThatThePeerHasWhole(t *testing.T) {
	p := newPair(t)
	client, server := p.connect(1)
	client.Write(p.now, []byte("last words"), prompt)
	client.CloseWrite(p.now, prompt)
	client.Close(p.now, prompt)
	if err := p.site.CanOpen(p.now, keyOf(1)); err != ErrInUse {
		t.Fatalf("before the acknowledgement: %v", err)
	}
	p.settle()
	p.connect(1) // The server has not closed its side.
	p.wantRead(server, "last words", ErrReset)
	if len(p.hub.accepted) != 2 || p.site.Len() != 1 || p.hub.Len() != 1 {
		t.Errorf("%d accepted, %d and %d streams", len(p.hub.accepted), p.site.Len(), p.hub.Len())
	}
}

func TestLostConnectionsAreReported(t *testing.T) {
	p := newPair(t)
	p.connect(1)
	_, closed := p.connect(2)
	closed.CloseWrite(p.now, prompt)
	p.settle()
	p.site.Session = NewSession(nil, ms) // The site has crashed.
	p.hub.Reset()
	p.newEpoch()
	p.send(p.hub, 1<<20, false)
	p.newEpoch() // The first report is lost.
	if p.hub.Deadline() != p.now {
		t.Error("the report waits")
	}
	p.settle()
	p.newEpoch()
	p.settle()
	if !slices.Equal(p.site.lostKeys, []Key{keyOf(1)}) {
		t.Errorf("the site was sent %v", p.site.lostKeys)
	}
}

func TestLostReportIsBounded(t *testing.T) {
	var r lostReport
	for i := range maxAccepted + 1 {
		r.add(keyOf(uint16(i)))
	}
	if len(r.keys) != maxAccepted {
		t.Errorf("%d keys", len(r.keys))
	}
}
