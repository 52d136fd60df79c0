package beat

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

// withPongs returns the sample with hosts whose only beats are unsolicited pongs.
func (s sample) withPongs(payload string) sample {
	s.beat = [2]string{frame(client, opPong, payload), frame(server, opPong, payload)}
	s.answer = samples["websocket"].answer
	return s
}

func TestUnsolicitedPongsStayLocal(t *testing.T) {
	for name, s := range map[string]sample{
		"an unknown protocol":   samples["websocket"].withPongs(""),
		"a constant payload":    samples["websocket"].withPongs("alive"),
		"MQTT":                  samples["mqtt in websocket"].withPongs(""),
		"STOMP with heartbeats": stompLogin("heart-beat:10000,10000\n").withPongs(""),
	} {
		p := newPair(s)
		p.random = rand.New(rand.NewPCG(1, 15))
		p.idle(2)
		if n := p.idle(20); n != 0 {
			t.Errorf("%s: %d bytes of pongs crossed, want 0", name, n)
		}
		for side, e := range p.ends {
			if e.longest > 10*time.Second+tick || e.answers < 22 || e.beats != 0 {
				t.Errorf("%s: host %d saw a silence of %v, %d pongs and %d pings, want at most 10 s, at least 22 pongs and no ping",
					name, side, e.longest, e.answers, e.beats)
			}
		}

		p.ends[client].isFrozen = true
		p.idle(3)
		before := p.ends[server].answers
		p.idle(3)
		if got := p.ends[server].answers - before; got != 0 {
			t.Errorf("%s: the server got %d pongs of a frozen client, want 0", name, got)
		}
	}
}

func TestPongsWithDataCross(t *testing.T) {
	p := newPair(pingingClient("", "", ""))
	for i := range 10 {
		p.beat[client] = frame(client, opPong, fmt.Sprint(i))
		if p.idle(1) == 0 {
			t.Errorf("pong %d of a counter stayed local, want it to cross", i)
		}
	}
	if got := p.ends[server].answers; got != 10 {
		t.Errorf("the server got %d pongs, want the 10 real ones", got)
	}
}

// A pong that closely follows a message sets no pace, but its payload still counts.
func TestPayloadThatChangesRightAfterAMessage(t *testing.T) {
	p := newPair(pingingClient("", "", ""))
	p.beat[client] = frame(client, opPong, "idle")
	p.idle(5)

	before := p.ends[server].answers
	for i := range 10 {
		p.send(client, frame(client, 1, "{}")+frame(client, opPong, fmt.Sprint("job ", i)))
		p.wait(10 * time.Second)
	}
	if got := p.ends[server].answers - before; got != 10 {
		t.Errorf("the server got %d pongs, want the 10 real ones", got)
	}
}

// A repeated pong would pass for the answer to a ping, and confirm messages that have not arrived.
func TestNoPongIsRepeatedAfterAPing(t *testing.T) {
	for side := range 2 {
		p := newPair(samples["websocket"].withPongs(""))
		p.idle(5)
		p.isCut = true
		before := p.ends[side].answers
		p.send(side, p.message[side]+frame(side, opPing, ""))
		p.idle(3)
		if got := p.ends[side].answers - before; got != 0 {
			t.Errorf("host %d got %d pongs over a link that is cut, want 0", side, got)
		}

		p.isCut = false
		p.idle(1)
		before = p.ends[side].answers
		p.idle(10)
		if got := p.ends[side].answers - before; got != 10 {
			t.Errorf("host %d later got %d pongs, want the 10 real ones", side, got)
		}
	}
}

func TestPingsStayLocalAfterPongs(t *testing.T) {
	p := newPair(samples["websocket"].withPongs(""))
	p.idle(5)
	p.beat = [2]string{client: frame(client, opPing, "")}
	p.idle(3)
	if n, longest := p.idle(10), p.ends[server].longest; n != 0 || longest > 10*time.Second+tick {
		t.Errorf("%d bytes crossed and the server saw a silence of %v, want 0 and at most 10 s", n, longest)
	}
}
