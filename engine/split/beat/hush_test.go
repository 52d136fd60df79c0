package beat

import (
	"strings"
	"testing"
	"time"
)

// deflated returns a server's frame with a compressed payload.
func deflated(payload string) string { return frame(server, 0x40|opBinary, payload) }

// pingingClient returns a sample with a client that pings, a further header in the server's upgrade, and the given logins.
func pingingClient(header, fromClient, fromServer string) sample {
	s := samples["websocket"]
	s.beat[server] = ""
	s.login[client] += fromClient
	s.login[server] = strings.Replace(upgraded, "Upgrade:", header+"Upgrade:", 1) + fromServer
	return s
}

func stompLogin(header string) sample {
	return pingingClient("", frame(client, 1, "CONNECT\n"+header+"\n\x00"), frame(server, 1, "CONNECTED\n"+header+"\n\x00"))
}

// longestWait runs a server that sends its heartbeat at each tick of its timer, unless it has sent anything since the last.
// It returns the client's longest wait for one, and the same for a client without gateways.
func longestWait(s sample, heartbeat string, pingEvery, timer time.Duration) (longest, plain time.Duration) {
	p := newPair(s)
	c, b := &p.ends[client], &p.ends[server]
	var heardAt, plainAt time.Duration
	pings, hasPlainPong := 0, false
	for now := tick; now < 5*time.Minute; now += tick {
		if now%pingEvery == 0 {
			p.send(client, s.beat[client])
			hasPlainPong = true
		}
		before := len(c.got)
		p.wait(tick)
		if strings.Contains(string(c.got[before:]), heartbeat) {
			heardAt = now - tick
		}
		if now%timer == 0 {
			if b.beats == pings {
				p.send(server, heartbeat)
			}
			if !hasPlainPong {
				plainAt = now
			}
			pings, hasPlainPong = b.beats, false
		}
		longest, plain = max(longest, now-heardAt), max(plain, now-plainAt)
	}
	return longest, plain
}

func TestPingsHushNoHeartbeats(t *testing.T) {
	const compression = "Sec-WebSocket-Extensions: permessage-deflate\r\n"
	for name, c := range map[string]struct {
		sample
		heartbeat string
		// shortest is the least time between pings at which the heartbeats must be found.
		shortest time.Duration
	}{
		"stomp":                       {stompLogin("heart-beat:10000,10000\n"), frame(server, 1, "\n"), 6 * time.Second},
		"amqp10":                      {pingingClient("", frame(client, 2, amqp10Header), frame(server, 2, amqp10Header)), frame(server, 2, amqp10Beat), 6 * time.Second},
		"compressed stomp":            {pingingClient(compression+"sec-websocket-protocol: v12.STOMP\r\n", "", ""), deflated("\xe2\x02\x00"), 6 * time.Second},
		"compressed, without a name":  {pingingClient(compression, "", ""), deflated("\xe2\x02\x00"), 8 * time.Second},
		"an unknown protocol's byte":  {pingingClient("", "", ""), frame(server, 1, "h"), 8 * time.Second},
		"an unknown protocol's words": {pingingClient("", "", ""), frame(server, 1, `{"type":"heartbeat"}`), 8 * time.Second},
	} {
		for every := c.shortest; every <= 20*time.Second; every += time.Second {
			if longest, plain := longestWait(c.sample, c.heartbeat, every, 5*time.Second); longest > plain+tick {
				t.Errorf("%s, pings every %v: the client waited %v for a heartbeat, want at most the %v without gateways", name, every, longest, plain)
			}
		}
	}
}

// Each gateway prevents the repeating on its own, because its peer may not.
func TestEitherGatewayKeepsPingsReal(t *testing.T) {
	p := newPair(stompLogin("heart-beat:10000,10000\n"))
	p.idle(5)
	if hint := p.ends[client].Hint(); hint != 0 {
		t.Errorf("the client's gateway has the hint %#x, want none", hint)
	}

	p.isCut = true
	far := &p.ends[server]
	before := far.beats
	far.SetHint(p.now, uint16(paceFor(10*time.Second)))
	p.wait(time.Minute)
	if far.beats != before || far.Hint() != hintFlag {
		t.Errorf("with a pace, the server got %d pings and its gateway has the hint %#x, want 0 and the flag", far.beats-before, far.Hint())
	}
}

func TestPingsStayLocalWithoutHeartbeats(t *testing.T) {
	unknown := pingingClient("", "", "")
	for name, c := range map[string]struct {
		sample
		// The server sends its text after so many pings, as a reply if the client has a request.
		pings         int
		request, text string
	}{
		"STOMP that refuses them":      {sample: stompLogin("heart-beat:0,0\n"), pings: 1},
		"STOMP 1.0":                    {sample: stompLogin(""), pings: 1},
		"compressed MQTT":              {sample: pingingClient("Sec-WebSocket-Extensions: x\r\nSec-WebSocket-Protocol: mqtt\r\n", "", ""), pings: 1},
		"a rare message that is equal": {sample: unknown, pings: hushPings + 1, text: frame(server, 1, "closed")},
		"a long message that is equal": {sample: unknown, pings: 1, text: frame(server, 1, strings.Repeat("x", maxHeartbeat+1))},
		"equal replies":                {sample: unknown, pings: 2, request: frame(client, 1, "set"), text: frame(server, 1, "ok")},
	} {
		p := newPair(c.sample)
		p.idle(3)
		for range 5 {
			p.send(client, c.request)
			p.step(server)
			p.send(server, c.text)
			if c.request != "" { // The next ping is a barrier.
				p.idle(1)
			}
			if n := p.idle(c.pings); n != 0 {
				t.Errorf("%s: %d bytes of pings crossed, want 0", name, n)
				break
			}
		}
	}
}

// The server must get pings without a gap when its gateway changes its mind, in both ways.
func TestPingsStayLocalAgainAfterASuspicion(t *testing.T) {
	p := newPair(pingingClient("", "", ""))
	p.idle(5)
	for range 2 {
		p.send(server, frame(server, 1, strings.Repeat("x", maxHeartbeat)))
		p.wait(tick)
	}
	if n := p.idle(2); n == 0 {
		t.Error("after two equal messages, no ping crossed, want them to")
	}
	p.idle(hushPings)
	if n, longest := p.idle(5), p.ends[server].longest; n != 0 || longest > 10*time.Second+2*tick {
		t.Errorf("later %d bytes crossed, and the server has seen a silence of %v, want 0 and at most 10.2s", n, longest)
	}
}

// The keepalives of graphql-ws and of compressed MQTT are equal short messages, but no pong puts them off.
func TestPingsStayLocalBesideKnownKeepalives(t *testing.T) {
	for header, keepalive := range map[string]string{
		"Sec-WebSocket-Protocol: graphql-transport-ws\r\n":                frame(server, 1, `{"type":"ping"}`),
		"Sec-WebSocket-Protocol: graphql-ws\r\n":                          frame(server, 1, `{"type":"ka"}`),
		"Sec-WebSocket-Extensions: x\r\nSec-WebSocket-Protocol: mqtt\r\n": deflated("\xba\xc0\x00\x00"),
	} {
		p := newPair(pingingClient(header, "", ""))
		p.idle(3)

		crossed := 0
		for range 5 {
			p.send(server, keepalive)
			crossed += p.idle(2)
		}
		if crossed != 0 {
			t.Errorf("with %q, %d bytes of pings crossed, want 0", header, crossed)
		}
	}
}
