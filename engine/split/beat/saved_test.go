package beat

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func (p *pair) restart(t *testing.T, side int) {
	t.Helper()
	e := &p.ends[side]
	saved := e.Save(p.now)
	e.load = Load{}
	e.Conn = New(p.now, side == client, e, &e.load)
	if !e.Restore(p.now, saved) {
		t.Fatalf("Restore refuses %+v", saved)
	}
}

func TestRestartKeepsTheHostsServed(t *testing.T) {
	forSamples(t, func(t *testing.T, p *pair) {
		p.idle(5)
		for side := range p.ends {
			p.ends[side].longest = 0
		}

		for side := range p.ends {
			p.restart(t, side)
			p.idle(5)
			if crossed := p.idle(3); crossed != 0 {
				t.Errorf("%d bytes of beats cross five intervals after a restart of end %d, want none", crossed, side)
			}
		}
		for side, e := range p.ends {
			if e.longest > 10*time.Second+tick {
				t.Errorf("host %d has heard nothing for %v, want at most the interval of 10s", side, e.longest)
			}
		}
	})
}

func TestBeatIsDueAtOnceAfterARestart(t *testing.T) {
	forSamples(t, func(t *testing.T, p *pair) {
		p.idle(5)
		before := p.ends[server].beats
		p.restart(t, server)
		p.wait(tick)
		if got := p.ends[server].beats - before; got != 1 {
			t.Errorf("the server gets %d beats after the restart, want 1", got)
		}
	})
}

// Both gateways must find the same boundaries, although one of them restarts.
func FuzzSavedFramer(f *testing.F) {
	for _, s := range samples {
		for side := range 2 {
			f.Add([]byte(s.login[side]+s.message[side]+s.beat[side]+s.answer[side]), side == client)
		}
	}
	for _, c := range longMessages {
		f.Add([]byte(c.login[client]+strings.Join(c.burst(rand.New(rand.NewPCG(1, 8)), client), "")), true)
	}
	f.Add([]byte("GET /?a=b HTTP/1.1\r\nSec-WebSocket-Protocol: v12.stomp\r\nSec-WebSocket-Extensions: a\r\n\r\n"), true)
	f.Fuzz(func(t *testing.T, b []byte, isClient bool) {
		type facts struct {
			event
			hasRoom, isMidMessage, announcesBeats [Layers]bool
		}
		follow := func(f *framer, b []byte) (found facts) {
			_, found.event = f.advance(b)
			for l, c := range f.cutters {
				found.hasRoom[l] = f.hasRoom(layer(l))
				found.isMidMessage[l] = c.isMidMessage
				found.announcesBeats[l] = c.announcesBeats
			}
			return found
		}

		steady, restarted := newFramer(isClient), newFramer(isClient)
		for at := range b {
			if got, want := follow(&restarted, b[at:at+1]), follow(&steady, b[at:at+1]); got != want {
				t.Fatalf("byte %d: %+v with restarts, want %+v", at, got, want)
			}
			saved := restarted.save()
			restarted = newFramer(isClient)
			if !restarted.restore(&saved) {
				t.Fatalf("byte %d: restore refuses %+v", at, saved)
			}
		}
	})
}
