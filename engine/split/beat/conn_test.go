package beat

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestIdleHostsCostNothing(t *testing.T) {
	forSamples(t, func(t *testing.T, p *pair) {
		p.random = rand.New(rand.NewPCG(1, 1))
		p.idle(3)
		if n := p.idle(20); n != 0 {
			t.Errorf("%d bytes of idle hosts crossed, want 0", n)
		}
		for side, e := range p.ends {
			if e.longest > 10*time.Second+tick || (p.answer[1-side] != "" && e.answers != 23) {
				t.Errorf("host %d saw a silence of %v and %d answers, want at most 10 s and one for each of 23 pings", side, e.longest, e.answers)
			}
		}
	})
}

func TestPaceFollowsAFasterHost(t *testing.T) {
	forSamples(t, func(t *testing.T, p *pair) {
		p.idle(5)
		for i := range 20 {
			p.send(client, p.beat[client])
			p.wait(2 * time.Second)
			if i == 1 {
				p.ends[server].longest = 0
			}
		}
		if longest := p.ends[server].longest; longest > 2*time.Second {
			t.Errorf("the server saw a silence of %v, want at most 2s", longest)
		}
	})
}

func TestFrozenHostIsNoticed(t *testing.T) {
	for frozen := range 2 {
		forSamples(t, func(t *testing.T, p *pair) {
			p.idle(5)
			p.ends[frozen].isFrozen = true
			p.idle(3)
			other := &p.ends[1-frozen]
			before := len(other.got)
			p.idle(3)
			if len(other.got) != before {
				t.Errorf("host %d still got %q, want silence", 1-frozen, other.got[before:])
			}
			p.ends[frozen].isFrozen = false
			p.idle(4)
			if p.idle(5) != 0 {
				t.Error("the saving did not resume")
			}
		})
	}
}

func TestBarrierCrosses(t *testing.T) {
	for _, name := range []string{"nats", "websocket"} {
		for reason, prepare := range map[string]func(*pair){
			"after a message": func(p *pair) { p.send(client, p.message[client]) },
			"after a ping":    func(p *pair) { p.send(client, p.message[client]+p.beat[client]) },
			"off the beat":    func(p *pair) { p.wait(2 * time.Second) },
		} {
			p := newPair(samples[name])
			p.idle(5)
			p.isCut = true
			before := p.ends[client].answers
			prepare(p)
			p.idle(5)
			if p.ends[client].answers != before {
				t.Errorf("%s: a ping %s was answered", name, reason)
			}
		}
	}
}

// If two tunnels are in series, the second one gets the pings of the first one's gateway.
func TestAnotherGatewaysPingsStayLocal(t *testing.T) {
	s := samples["websocket"]
	s.beat = [2]string{client: frame(client, opPing, gatewayToken)}
	p := newPair(s)
	p.idle(3)
	if n := p.idle(10); n != 0 || p.ends[client].answers != 13 {
		t.Errorf("%d bytes crossed and 13 pings got %d answers, want 0 bytes and 13 answers", n, p.ends[client].answers)
	}
}

// The pongs of a host that leaves out the ping's payload cannot be removed, so the gateway must stop pinging that host.
func TestHostThatIgnoresThePayloadGetsOnlyRealPings(t *testing.T) {
	s := samples["mqtt in websocket"].withPings()
	s.beat = [2]string{client: frame(client, opPing, "12:00")}
	p := newPair(s)
	p.idle(5)
	p.ends[server].ignoresPayload = true
	p.idle(2)
	pings, pongs := p.ends[server].beats, p.ends[client].answers
	p.idle(10)
	pings, pongs = p.ends[server].beats-pings, p.ends[client].answers-pongs
	if pings != 10 || pongs != 10 {
		t.Errorf("for the client's 10 pings, the server got %d pings and the client %d pongs, want 10 each", pings, pongs)
	}
}

// The far gateway's ledger also has its own pings, so it overflows first. The near gateway must not then take out pings
// that nobody repeats.
func TestPingsResumeAfterAFullLedger(t *testing.T) {
	for _, unanswered := range []int{maxRuns - 1, maxRuns, maxRuns + 1} {
		s := samples["stomp in websocket"]
		s.beat = [2]string{client: frame(client, opPing, "")}
		s.answer = samples["websocket"].answer
		p := newPair(s)
		p.idle(5)
		p.ends[server].isFrozen = true
		p.wait(9 * time.Second)
		for i := range unanswered {
			p.send(client, frame(client, opPing, fmt.Sprint(i)))
		}
		p.wait(time.Second)
		p.ends[server].isFrozen = false
		p.idle(5)
		before := p.ends[server].beats
		p.idle(10)
		if got := p.ends[server].beats - before; got < 10 {
			t.Errorf("after %d unanswered pings, the server got %d pings for the client's next 10, want at least 10", unanswered, got)
		}
	}
}

func TestExtensionHidesTheInnerLayer(t *testing.T) {
	s := samples["stomp in websocket"]
	s.login[server] = strings.Replace(s.login[server], "Upgrade:", "sec-websocket-extensions: permessage-deflate\r\nUpgrade:", 1)
	if n, want := newPair(s).idle(10), 10*len(s.beat[client]+s.beat[server]); n != want {
		t.Errorf("%d bytes crossed, want %d", n, want)
	}
}

func TestNothingFollowsAGoodbye(t *testing.T) {
	for name, goodbye := range map[string]string{
		"amqp":              "\x01\x00\x00\x00\x00\x00\x04\x00\x0a\x00\x32\xce",
		"amqp10":            "\x00\x00\x00\x0c\x02\x00\x00\x00\x00\x53\x18\x45",
		"stomp":             "DISCONNECT\n\n\x00",
		"mqtt in websocket": frame(client, 2, "\xe0\x00"),
		"websocket":         frame(client, 8, ""),
	} {
		p := newPair(samples[name])
		p.idle(5)
		p.send(client, goodbye)
		p.wait(time.Minute)
		if !bytes.HasSuffix(p.ends[server].got, []byte(goodbye)) {
			t.Errorf("%s: the server got %q, want the goodbye last", name, p.ends[server].got)
		}
	}
}

// Hosts pause inside their messages, and the link fails. Every message and exactly one answer for each ping must arrive.
func TestRandomHosts(t *testing.T) {
	for seed := range uint64(20) {
		for name, s := range samples {
			t.Run(fmt.Sprint(name, seed), func(t *testing.T) {
				p := newPair(s)
				p.random = rand.New(rand.NewPCG(seed, 2))
				var pings [2]int
				want := [2]framer{newFramer(true), newFramer(false)}
				var messages [2]int
				count := func(side int, text string) {
					for b := []byte(text); len(b) > 0; {
						n, e := want[side].advance(b)
						b = b[n:]
						if e.kind == message {
							messages[side]++
						}
					}
				}
				count(client, s.login[client])
				count(server, s.login[server])
				for range 40 {
					side, beats := p.random.IntN(2), p.random.IntN(4)
					p.idle(beats)
					pings[client] += beats
					pings[server] += beats
					p.isCut = p.random.IntN(5) == 0
					cut := p.random.IntN(len(s.message[side]) - 1)
					p.ends[side].isBusy = true
					p.send(side, s.message[side][:cut])
					p.wait(time.Duration(p.random.IntN(2)*p.random.IntN(200)) * tick)
					p.send(side, s.message[side][cut:])
					p.ends[side].isBusy = false
					count(side, s.message[side])
				}
				p.isCut = false
				p.wait(time.Second)
				for side, e := range p.ends {
					if e.messages != messages[1-side] || e.reader.dialect(outer) == nil {
						t.Errorf("host %d got %d of %d messages", side, e.messages, messages[1-side])
					}
					if s.answer[1-side] != "" && e.answers != pings[side] {
						t.Errorf("host %d got %d answers to %d pings", side, e.answers, pings[side])
					}
				}
			})
		}
	}
}

// A host that answers only its latest ping must not answer the gateway's instead of a real one.
func TestNoPingFollowsAnUnansweredOne(t *testing.T) {
	s := samples["websocket"]
	s.beat[server] = ""
	p := newPair(s)
	p.idle(5)
	p.ends[server].answersLast = true
	p.ends[server].isFrozen = true
	p.send(client, p.message[client]+frame(client, opPing, "flush"))
	p.wait(9 * time.Second)
	p.ends[server].isFrozen = false
	p.wait(time.Second)
	if got := p.ends[client].got; !bytes.HasSuffix(got, []byte(frame(server, opPong, "flush"))) {
		t.Errorf("the client got %q, want the answer to its ping last", got)
	}
}

func TestUnknownOperationBreaksNATSOnlyWhileAPongIsOwed(t *testing.T) {
	for _, owesPong := range []bool{false, true} {
		p := newPair(samples["nats"])
		p.idle(5)
		p.ends[server].isFrozen = owesPong
		p.wait(9 * time.Second)
		p.send(server, "LS+ a\r\n")
		if got := p.ends[server].isBroken; got != owesPong {
			t.Errorf("with a PONG owed: %v, broken = %v, want %v", owesPong, got, owesPong)
		}
	}
}

func TestLongLinesAreFollowed(t *testing.T) {
	long := strings.Repeat("x", 100_000)
	for name, message := range map[string]string{
		"nats":  "INFO {" + long + "}\r\nMSG " + long + " 1 2\r\nab\r\n",
		"stomp": "MESSAGE\na:" + long + "\ncontent-length:1\n\n\x00\x00",
	} {
		p := newPair(samples[name])
		p.random = rand.New(rand.NewPCG(1, 3))
		p.send(server, message)
		p.idle(4)
		if n := p.idle(5); n != 0 {
			t.Errorf("%s: %d bytes of beats crossed after a long line, want 0", name, n)
		}
	}
}

func TestPeerCannotAskForMoreThanABeatASecond(t *testing.T) {
	for hint := range uint16(maxPace) + 1 {
		p := newPair(samples["amqp"])
		p.send(client, amqpBeat)
		p.wait(tick)
		p.isCut = true
		p.ends[server].SetHint(p.now, hint)
		p.wait(10*time.Second + tick)
		repeated := p.ends[server].beats - 1
		if repeated > 10 || (hint == 1 && repeated != 10) || (hint == 0 && repeated != 0) {
			t.Errorf("hint %d caused %d beats in 10 s, want 0 for hint 0, 10 for hint 1 and at most 10", hint, repeated)
		}
	}
}

func TestBeatsStayLocalOnlyIfThatPaysForTheHeartbeat(t *testing.T) {
	p := newPair(samples["amqp10"])
	for _, c := range []struct {
		heartbeat time.Duration
		isLocal   bool
	}{
		{0, false}, {14999 * time.Millisecond, false}, {15001 * time.Millisecond, true},
		{12501 * time.Millisecond, true}, {12499 * time.Millisecond, false}, {Never, true},
	} {
		p.ends[client].heartbeat = c.heartbeat
		p.ends[server].heartbeat = c.heartbeat
		p.idle(2)
		if n := p.idle(3); (n == 0) != c.isLocal || p.ends[client].IsActive() != c.isLocal {
			t.Errorf("heartbeat %v: %d bytes of beats every 10 s crossed, active = %v, want local = %v",
				c.heartbeat, n, p.ends[client].IsActive(), c.isLocal)
		}
	}
}

func TestRestOfAMessageWaitsLessThanThePace(t *testing.T) {
	forSamples(t, func(t *testing.T, p *pair) {
		p.idle(5)
		p.send(client, p.message[client][:4])
		if got := p.ends[client].MaxWait(); got != Never {
			t.Errorf("with the message's start withheld, MaxWait = %v, want no limit", got)
		}
	})
	p := newPair(samples["stomp"])
	p.idle(5)
	p.send(client, "SEND\n\n"+strings.Repeat("x", maxBeat))
	if got, want := p.ends[client].MaxWait(), 7500*time.Millisecond/4; got != want {
		t.Errorf("inside a message, MaxWait = %v, want %v", got, want)
	}
}

func TestWithheldBytesAreBounded(t *testing.T) {
	for size, want := range map[int]int{maxBeat - 1: maxBeat - 1, maxBeat: 0} {
		p := newPair(samples["stomp"])
		p.idle(5)
		for _, b := range []byte("SEND\n\n" + strings.Repeat("x", size-6)) {
			p.send(client, string(b))
		}
		if got := len(p.ends[client].Release()); got != want {
			t.Errorf("of a message's first %d bytes, %d were withheld, want %d", size, got, want)
		}
	}
}

func TestPulsesDescribeTheSameBeatsAtBothEnds(t *testing.T) {
	forSamples(t, func(t *testing.T, p *pair) {
		p.idle(5)
		sent, _ := p.ends[client].Pulses()
		_, received := p.ends[server].Pulses()
		want := Pulse{Interval: 7500 * time.Millisecond * 11 / 8, Size: len(p.beat[client]), AnswerSize: len(p.answer[server])}
		for _, got := range [][Layers]Pulse{sent, received} {
			if got[outer] != want && got[inner] != want {
				t.Errorf("pulses = %+v, want %+v in one layer", got, want)
			}
		}
	})
}

func TestOtherProtocolsAreLeftAtOnce(t *testing.T) {
	for _, opening := range []string{connect, "\x16\x03\x01", "PROXY TCP4", "POST / HTTP/1.1", "CONNECT a:443"} {
		e := &end{}
		c := New(0, true, e, &e.load)
		if r := c.FromHost(0, []byte(opening)); string(r.Cross) != opening || !c.IsDone() {
			t.Errorf("%q: %q crossed and done = %v, want all of it and true", opening, r.Cross, c.IsDone())
		}
	}
}

// Gateways that repeat beats survive any bytes, and a gateway that may not repeat any passes them on unchanged.
func FuzzConn(f *testing.F) {
	names := slices.Sorted(maps.Keys(samples))
	for i, name := range names {
		s := samples[name]
		f.Add(uint8(i), []byte(s.message[client]+s.beat[client]), []byte(s.message[server]+s.answer[server]))
	}
	f.Fuzz(func(t *testing.T, sample uint8, fromClient, fromServer []byte) {
		p := newPair(samples[names[int(sample)%len(names)]])
		p.idle(3)
		p.random = rand.New(rand.NewPCG(1, 4))
		p.send(client, string(fromClient))
		p.send(server, string(fromServer))
		p.idle(2)

		e := &end{}
		c := New(0, true, e, &e.load)
		input := append([]byte(p.login[client]), fromClient...)
		var crossed []byte
		for rest := input; len(rest) > 0; {
			r := c.FromHost(0, rest)
			crossed = append(crossed, r.Cross...)
			rest = r.Rest
		}
		if !bytes.Equal(crossed, input) {
			t.Errorf("without repeats, %q crossed, want %q", crossed, input)
		}
	})
}

// A ping that crosses at any pace must not make other beats seem worth a heartbeat.
func TestPingsThatMustCrossAreNeeded(t *testing.T) {
	p := newPair(samples["websocket"])
	for _, c := range []struct {
		name, text string
		want       bool
	}{
		{"the first ping", p.beat[client], false},
		{"a ping after a message", p.message[client] + p.beat[client], true},
		{"a ping after a ping", p.beat[client], false},
		{"a ping with data", frame(client, opPing, "12:00"), true},
	} {
		if r := p.ends[client].FromHost(p.now, []byte(c.text)); r.Outcome != Crosses || r.IsNeeded != c.want {
			t.Errorf("%s: outcome %d and IsNeeded = %v, want %d and %v", c.name, r.Outcome, r.IsNeeded, Crosses, c.want)
		}
	}
}

// The gap between such a host's pings shrinks by the round trip when its gateway begins to answer them.
func TestTimerThatRestartsAtEachAnswer(t *testing.T) {
	for _, name := range []string{"nats", "websocket"} {
		for _, roundTrip := range []time.Duration{tick, 600 * time.Millisecond, 2 * time.Second} {
			p := newPair(samples[name])
			c := &p.ends[client]
			crossed := 0
			for range 20 {
				p.wait(10 * time.Second)
				before := c.crossed
				p.send(client, p.beat[client])
				if c.crossed > before {
					crossed++
					p.isCut = true
					p.wait(roundTrip)
					p.isCut = false
				}
			}
			if crossed > firstBeats {
				t.Errorf("%s with a round trip of %v: %d of 20 pings crossed, want at most %d", name, roundTrip, crossed, firstBeats)
			}
		}
	}
}
