package logins_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sheaf/engine/health"
	"sheaf/engine/observe/logins"
	"sheaf/engine/status"
	"sheaf/parsers"
	"sheaf/tunnel"
)

func TestFirstBytes(t *testing.T) {
	for name, c := range map[string]struct{ client, broker, want string }{
		"TLS":                 {clientHello, serverHello, "unknown only the TCP connection .* TLS hides"},
		"TLS closed":          {clientHello, "", "no .* the client uses TLS, which is unusual on that port"},
		"TLS gets a CONNACK":  {clientHello, connack(4, 1), "no .* the client uses TLS, which that port does not"},
		"TLS alert":           {clientHello, "\x15\x03\x03\x00\x02\x02\x28", "no .* refused the TLS handshake"},
		"CONNECT gets TLS":    {connect(4, "pump"), "\x15\x03\x03\x00\x02\x02\x46", `no .*"pump".* expects TLS`},
		"CONNECT gets HTTP":   {connect(4, "pump"), "HTTP/1.1 400 Bad Request\r\n\r\n", "no .* another protocol"},
		"closed at once":      {"", "", "no .* hung up on 10.1.0.1 "},
		"another protocol":    {"*1\r\n$4\r\nPING\r\n", "+PONG\r\n", "unknown only the TCP connection .* not MQTT"},
		"one without replies": {"*1\r\n$4\r\nPING\r\n", "", "unknown only the TCP connection"},
		"wrong length of the identifier": {
			message(0x10, text("MQTT"), "\x04\xc2", number(60), number(13), "pump", text(secret), text(secret)), "", "(no|unknown) ",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, framing{})
			conn := r.dial(1)
			conn.client.raw(c.client)
			conn.broker.raw(c.broker)
			conn.drop()
			r.want(c.want)
			r.login(1, 4, "pump", 0)
			r.want(letIn)
		})
	}
}

func TestCloseCrossesTheConnect(t *testing.T) {
	r := newRig(t, framing{})
	c := r.dial(1)
	c.broker.close()
	c.client.write(connect(4, "pump"))
	r.want(`no 10.2.0.10:1883 hung up on 10.1.0.1 \("pump"\) 0 s ago`)
}

func TestOtherClientsShowThatAPortHasTLS(t *testing.T) {
	r := newRig(t, framing{})
	c := r.dial(1)
	c.client.raw(clientHello)
	c.broker.raw(serverHello)
	r.ask(2, 4, "pump").drop()
	r.want("no .* probably expects TLS.* turn TLS on")
}

func TestSilentClientIsNotSaidToLackTLS(t *testing.T) {
	r := newRig(t, framing{})
	c := r.dial(1)
	c.client.raw(clientHello)
	c.broker.raw(serverHello)
	r.dial(2).broker.close()
	r.want("no .* hung up on 10.1.0.2 .* without a reply[^;]* check that the broker")
}

func TestConnackInPieces(t *testing.T) {
	for _, level := range []byte{4, 5} {
		r := newRig(t, framing{})
		c := r.ask(1, level, "pump")
		for _, b := range []byte(connack(level, 0x86)) {
			c.broker.raw(string([]byte{b}))
		}
		r.want("no .* bad user name")
	}
}

func TestAcknowledgementInPieces(t *testing.T) {
	for cut := 1; cut < 4; cut++ {
		r := newRig(t, framing{})
		c := r.login(1, 4, "pump", 0)
		c.client.write(publish(4, "t", 1) + publish(4, "t", 2))
		c.broker.raw(puback(2, "")[:cut])
		c.broker.raw(puback(2, "")[cut:])
		r.wait(time.Minute)
		r.want("no .* 1 message unacknowledged")
		c.broker.write(puback(1, ""))
		r.want(letIn + ".* acknowledged 2 messages")
	}
}

func TestUnreadableConnackIsNoVerdict(t *testing.T) {
	r := newRig(t, framings["WebSocket"])
	c := r.ask(1, 4, "pump")
	c.broker.write(connack(4, 0)[:3])
	c.broker.write(connack(4, 0)[3:])
	r.wait(time.Minute)
	r.want("unknown only the TCP connection")
	c.client.write(publish(4, "t", 1))
	c.broker.write(puback(1, ""))
	r.want(letIn)
}

func TestProbesAndRefusedHandshakesAreNoClients(t *testing.T) {
	r := newRig(t, framing{})
	r.dialFrom(1, -12000).drop()
	r.dial(1).client.close()
	c := r.dial(1)
	r.wait(time.Minute)
	c.drop()
	r.want(nothing)
	c = r.dialFrom(1, -12001) // A redirected client has such a port too.
	c.client.write(connect(4, "pump"))
	c.drop()
	r.want("no .* hung up")
}

func TestConnectionFromBeforeTheStart(t *testing.T) {
	r := newRig(t, framing{})
	c := connection{side{r: r}, side{r: r}}
	c.broker.Down = true
	c.broker.write(publish(4, "command", 1))
	r.want(nothing)
	c.client.write(publish(4, "reading", 1))
	r.want(letIn)
	r.wait(time.Minute)
	r.want("no .* unacknowledged")
}

func TestIdleStreamCountsUntilItIsGone(t *testing.T) {
	r := newRig(t, framing{})
	r.isSplit = true
	r.login(1, 4, "pump", 0)
	r.wait(24 * time.Hour)
	r.want(`yes .*\(1 connected now\)`)
	r.hasLostStreams = true
	r.want(nothing)
}

func TestOpenConnectionOutlastsAFailure(t *testing.T) {
	r := newRig(t, framing{})
	r.isSplit = true
	r.login(1, 4, "", 0)
	r.login(1, 4, "", 5)
	r.wait(status.Recent - 1)
	r.want("no .* refused")
	r.wait(1)
	r.want(letIn)
}

func TestRivalAtAnotherPeer(t *testing.T) {
	r := newRig(t, framing{})
	for range 3 {
		r.login(1, 4, "bridge", 0).drop()
	}
	sessions := r.hub.table.Contested(r.now)
	if len(sessions) != 1 || len(r.site.table.Contested(r.now)) != 0 {
		t.Fatalf("contested: %v", sessions)
	}
	r.hub.table.SetRivalPeer(sessions[0], "plant-8")
	clients := health.Reachability{Now: r.now, Logins: r.hub.table.Report(r.now)}.Clients()
	if len(clients) != 1 || clients[0].ID != "bridge" || !strings.Contains(clients[0].Problem, "a client at plant-8 has the same identifier") {
		t.Errorf("got %+v", clients)
	}
}

func TestFullTableStillNamesAFailure(t *testing.T) {
	r := newRig(t, framing{})
	for i := range 511 {
		r.login(i, 4, fmt.Sprint(i), 0)
	}
	r.want(`yes .*\(511 connected now\) \|`)
	r.login(511, 4, "511", 0)
	r.want(`yes .*\(512 connected now\); there are too many`)
	r.login(1, 4, "wrong", 5)
	for i := range 1000 {
		r.login(512+i, 4, fmt.Sprint(i), 0)
	}
	r.want(`no .*"wrong"`)
	e := health.Reachability{Now: r.now, Logins: r.hub.table.Report(r.now)}
	if clients := e.Clients(); len(e.Logins.Clients) != 576 || len(clients) != 64 || clients[0].Login != status.LoginRefused {
		t.Errorf("%d clients are kept, and %d listed, first %+v", len(e.Logins.Clients), len(clients), clients[0])
	}
}

func TestPacketsDoNotAllocate(t *testing.T) {
	r := newRig(t, framing{})
	c := r.login(1, 4, "pump", 0)
	var streams [2]parsers.Stream
	var packets [2]logins.Packet
	var decoder parsers.Decoder
	c.client.Payload, c.broker.Payload = []byte(publish(4, "t", 1)), []byte(puback(1, ""))
	for d, s := range []side{tunnel.Sent: c.client, tunnel.Received: c.broker} {
		seg := new(parsers.Segment)
		if err := decoder.Decode(s.Packet(), seg); err != nil {
			t.Fatal(err)
		}
		spans := streams[d].Scan(r.registry, seg, nil)
		packets[d] = logins.Packet{Direction: tunnel.Direction(d), Segment: seg, Payload: seg.Payload(), Spans: spans}
	}
	allocs := testing.AllocsPerRun(100, func() {
		for _, p := range packets {
			r.site.table.Observe(&p)
			p.Segment.Seq += uint32(len(p.Payload))
		}
	})
	if got := r.site.table.Report(r.now).Clients[0].Acknowledged; allocs > 0 || got != 101 {
		t.Errorf("%v allocations, and %d messages acknowledged", allocs, got)
	}
}

// FuzzTable lets the hosts of two connections send anything. Each step is a control byte, a length and a payload.
func FuzzTable(f *testing.F) {
	step := func(control byte, payload string) string {
		return string([]byte{control, byte(len(payload))}) + payload
	}
	f.Add([]byte(step(0, connect(5, "a")) + step(1, connack(5, 0)) + step(0, subscribe(5, "t", 1)) + step(1, suback(5, 1, "\x87")) + step(5, "")))
	f.Add([]byte(step(2, clientHello) + step(3, serverHello) + step(0x40, publish(4, "t", 1)) + step(0x11, puback(1, ""))))
	f.Add([]byte(step(0, clientHello) + step(1, serverHello) + step(0, finished) + step(1, alert)))
	f.Add([]byte(step(1, natsInfo) + step(0, natsConnect) + step(1, "PING\r\n-ERR 'Slow Consumer'\r\n")))
	f.Add([]byte(step(0, upgrade) + step(1, upgraded+closeFrame(1008)) + step(2, upgrade) + step(3, httpError(403))))
	f.Add([]byte(step(0, "AMQP\x00\x00\x09\x01") + step(1, method(10, 41, "\x00")+method(20, 40, amqpClose(403)))))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := newRig(t, framing{})
		one, other := r.dial(1), r.dial(1)
		sides := []*side{&one.client, &one.broker, &other.client, &other.broker}
		for len(b) >= 2 {
			control, n := b[0], min(int(b[1]), len(b)-2)
			s := sides[control&3]
			s.Seq += uint32(control>>6&1) * 5
			s.send(parsers.FlagACK|control>>2&7, string(b[2:2+n]))
			r.wait(time.Duration(control>>7) * 20 * second)
			b = b[2+n:]
			for _, g := range []*gateway{&r.site, &r.hub} {
				for _, c := range (health.Reachability{Now: r.now, Logins: g.table.Report(r.now)}).Clients() {
					if len(c.ID) > 128 || strings.ContainsAny(c.Problem, "\n\x1b") {
						t.Fatalf("a client is %+v, want an identifier of at most 128 bytes, and a problem without control characters", c)
					}
				}
			}
		}
	})
}
