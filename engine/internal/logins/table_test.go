package logins_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/internal/logins"
	"sheaf/engine/internal/verdict"
	"sheaf/engine/status"
	"sheaf/parsers"
	"sheaf/tunnel"
)

const (
	nothing = "unknown not enough traffic"
	letIn   = `yes 10.2.0.10:1883 let \d+ clients? in`
	second  = time.Second
)

// scripts holds what must work at every protocol level and in every framing.
var scripts = map[string]func(r *rig, level byte){
	"accepted": func(r *rig, level byte) {
		c := r.ask(1, level, "pump")
		r.want("unknown only the TCP connection")
		c.broker.write(connack(level, 0))
		c.client.write(publish(level, "t", 7))
		c.broker.write(puback(7, ""))
		r.wait(time.Minute)
		r.want(`yes 10.2.0.10:1883 let 1 client in \(1 connected now\) and acknowledged 1 message \|`)
		c.leave()
		r.want(`yes .*\(0 connected now\)`)
		r.wait(status.Recent)
		r.want(nothing)
	},
	"one refused among others": func(r *rig, level byte) {
		r.login(1, level, "pump", 0)
		r.login(1, level, "valve\x1b[2J\n", 5)
		r.login(1, level, "meter", 0)
		r.login(2, level, "door", 5)
		r.wait(second)
		r.want(`no 10.2.0.10:1883 refused the login of 10.1.0.1 \("valve\\x1b\[2J\\n"\), 10.1.0.2 \("door"\) 1 s ago: not authorized .*password`)
		r.login(1, level, "valve\x1b[2J\n", 0)
		r.want(`no 10.2.0.10:1883 refused the login of 10.1.0.2 `)
		r.wait(status.Recent)
		r.want(nothing)
	},
	"closed": func(r *rig, level byte) {
		r.ask(1, level, "pump").broker.reset()
		r.ask(2, level, "door").drop()
		r.login(3, level, "meter", 0)
		r.want(`no .* hung up on 10.1.0.1 \("pump"\), 10.1.0.2 \("door"\) .*without a reply \|`)
		r.login(1, level, "pump", 0)
		r.want(letIn)
	},
	"unanswered": func(r *rig, level byte) {
		c := r.ask(1, level, "pump")
		r.wait(3*second - 1)
		r.want("unknown")
		r.wait(1)
		r.want(`no .* did not answer 10.1.0.1 \("pump"\)`)
		c.broker.write(connack(level, 0))
		r.want(letIn)
	},
	"given up": func(r *rig, level byte) {
		r.ask(1, level, "impatient").client.reset()
		c := r.ask(2, level, "patient")
		r.wait(10 * second)
		c.client.close()
		r.wait(time.Minute)
		r.want(`no .* did not answer 10.1.0.2 \("patient"\) 60 s ago`)
		r.login(3, level, "other", 0)
		r.want(letIn)
	},
	"subscription refused": func(r *rig, level byte) {
		c := r.login(1, level, "pump", 0)
		c.client.write(subscribe(level, "a", 1))
		c.broker.write(suback(level, 1, "\x01"))
		r.want(letIn)
		c.client.write(subscribe(level, "b", 2))
		c.client.write(subscribe(level, "c", 3))
		c.broker.write(suback(level, 2, "\x80\x01") + suback(level, 3, "\x00"))
		r.wait(status.Recent)
		c.client.write(message(0xc0))
		r.want(`no .* refused a subscription of 10.1.0.1 \("pump"\)`)
		c.leave()
		r.login(1, level, "pump", 0)
		r.want(letIn)
	},
	"takeover": func(r *rig, level byte) {
		old := r.login(1, level, "pump", 0)
		for i := range 3 {
			r.want(letIn)
			r.wait(10 * second)
			next := r.login(2-i%2, level, "pump", 0)
			old.drop()
			old = next
		}
		r.want(`no .* disconnected 10.1.0.1 \("pump"\), 10.1.0.2 \("pump"\) .* taking over each other's session \| give each`)
		r.wait(time.Minute)
		r.want(letIn)
	},
	"a device that sleeps without a goodbye": func(r *rig, level byte) {
		old := r.login(1, level, "pump", 0)
		for range 5 {
			r.wait(10 * second)
			next := r.login(1, level, "pump", 0)
			old.broker.close()
			old.client.reset()
			old = next
		}
		r.want(letIn)
	},
	"dropped again and again": func(r *rig, level byte) {
		for range 3 {
			r.login(1, level, "polite", 0).leave()
			r.want(letIn)
			r.login(1, level, "pump", 0).drop()
			r.wait(second)
		}
		r.login(1, level, "pump", 0)
		r.want(`no .* disconnected 10.1.0.1 \("pump"\) 1 s ago, and has done so 3 times: it keeps closing`)
		r.wait(15 * second)
		r.want(letIn)
		r.login(1, level, "pump", 0).drop()
		r.want(letIn)
	},
}

func TestScripts(t *testing.T) {
	for name, script := range scripts {
		for framingName, f := range framings {
			for _, level := range []byte{3, 4, 0x84, 5} {
				t.Run(fmt.Sprint(name, "/", framingName, "/", level), func(t *testing.T) { script(newRig(t, f), level) })
			}
		}
	}
}

// wholeScripts needs requests whose packet identifiers are not split.
var wholeScripts = map[string]func(r *rig){
	"one message is never acknowledged": func(r *rig) {
		c := r.login(1, 4, "bridge", 0)
		for id := 1; id <= 200; id++ {
			c.client.write(publish(4, "t", id))
			if id != 3 {
				c.broker.write(puback(id, ""))
			}
		}
		r.wait(10 * second)
		r.want(letIn)
		r.wait(second)
		r.want(`no .* 10.1.0.1 \("bridge"\) 11 s ago, and has left 1 message unacknowledged`)
		c.client.close()
		c = r.login(1, 4, "bridge", 0)
		r.want("no .* unacknowledged")
		c.client.write(publish(4, "t", 3))
		c.broker.write(message(0x50, number(3)))
		r.want(letIn)
	},
	"more messages than are followed": func(r *rig) {
		c := r.login(1, 4, "bridge", 0)
		for id := range 65 {
			c.client.write(publish(4, "t", 1+id))
		}
		r.wait(time.Minute)
		r.want("no .* 64 messages unacknowledged")
		r.site.table.Resume(r.now)
		r.hub.table.Resume(r.now)
		r.want(letIn)
	},
	"long messages on a slow link": func(r *rig) {
		c := r.login(1, 4, "camera", 0)
		c.broker.write(publish(4, "command", 1)) // On another port, the start of a long message would not be recognised.
		trickle := func(s *side, message string) {
			for b := range slices.Chunk([]byte(message), 1000) {
				s.write(string(b))
				r.wait(second / 2)
			}
			r.want(letIn)
		}
		long := message(0x32, text("t"), number(1), strings.Repeat("x", 50_000))
		trickle(&c.client, long)
		trickle(&c.broker, long)
		r.wait(time.Minute)
		r.want("no .* 1 message unacknowledged")
	},
	"a gateway has stopped": func(r *rig) {
		c := r.login(1, 4, "pump", 0)
		c.client.write(publish(4, "t", 1))
		c.drop()
		r.site.table.Resume(r.now)
		r.hub.table.Resume(r.now)
		r.want(letIn)
	},
	"retransmissions and losses": func(r *rig) {
		c := r.login(1, 4, "bridge", 0)
		again := c.client
		c.client.write(publish(4, "t", 1))
		c.broker.write(puback(1, ""))
		again.write(publish(4, "t", 1))
		r.wait(time.Minute)
		r.want(letIn)
		c.client.write(publish(4, "t", 2))
		c.broker.Seq += 4
		c.broker.write(message(0xd0))
		r.wait(time.Minute)
		r.want(letIn)
		c.client.write(publish(4, "t", 3))
		r.wait(time.Minute)
		r.want("no .* 1 message unacknowledged")
	},
	"message refused": func(r *rig) {
		c := r.login(1, 5, "pump", 0)
		exchange := func(topic, code string) {
			c.client.write(publish(5, topic, 1))
			c.broker.write(puback(1, code))
		}
		exchange("nobody/listens", "\x10")
		r.want(letIn)
		exchange("forbidden", "\x87")
		exchange("permitted", "")
		r.want(`no .* refused a message of 10.1.0.1 \("pump"\) .*not authorized \(reason code 135\) \| permit the topic`)
		exchange("forbidden", "\x00")
		r.want(letIn)
		c.client.write(publish(5, "large", 2))
		c.broker.write(message(0x50, number(2), "\x97\x00"))
		r.want("no .* quota exceeded")
	},
	"closed for a message": func(r *rig) {
		c := r.login(1, 4, "pump", 0)
		c.client.write(publish(4, "t", 1))
		c.broker.reset()
		r.want(`no .* disconnected 10.1.0.1 \("pump"\) .* instead of acknowledging`)
		r.login(1, 4, "pump", 0)
		r.want(letIn)
	},
	"disconnected": func(r *rig) {
		r.login(1, 5, "door", 0).broker.write(message(0xe0, "\x8b"))
		r.want(letIn)
		c := r.login(2, 5, "pump", 0)
		r.wait(time.Minute)
		c.broker.write(message(0xe0, "\x95", properties(5)))
		r.want(`no .* disconnected 10.1.0.2 \("pump"\) .*packet too large`)
		r.login(2, 5, "pump", 0)
		r.want(letIn)
	},
	"copies in one frame": func(r *rig) {
		all := []*connection{r.ask(1, 4, ""), r.ask(2, 4, ""), r.ask(3, 4, "")}
		r.holdsFrames = true
		for _, c := range all {
			c.broker.write(connack(4, 4))
		}
		r.flush()
		r.want("no .* of 10.1.0.1, 10.1.0.2, 10.1.0.3 0 s ago: bad user name or password")
	},
	"generated identifiers": func(r *rig) {
		r.login(1, 4, "mqttjs_0a1b2c3d", 5)
		r.login(2, 4, "device-broken", 5)
		r.login(1, 4, "mqttjs_9f8e7d6c", 0)
		r.login(2, 4, "device-worker", 0)
		r.want(`no .* login of 10.1.0.2 \("device-broken"\) 0`)
		r.wait(time.Minute)
		r.want(letIn)
	},
	"identifier corrected": func(r *rig) {
		r.login(1, 4, "", 2)
		r.want("no .* identifier not valid")
		r.login(1, 4, "pump", 0)
		r.want(letIn)
	},
	"long identifier": func(r *rig) {
		r.login(1, 4, strings.Repeat("x", 129), 5)
		r.want(`no .* \("x{128}"\)`)
	},
}

func TestWholeScripts(t *testing.T) {
	for name, script := range wholeScripts {
		for _, framingName := range []string{"TCP", "another port", "WebSocket"} {
			t.Run(name+"/"+framingName, func(t *testing.T) { script(newRig(t, framings[framingName])) })
		}
	}
}

func TestFirstBytes(t *testing.T) {
	for name, c := range map[string]struct{ client, broker, want string }{
		"TLS":                 {clientHello, serverHello, "unknown only the TCP connection .* TLS hides"},
		"TLS closed":          {clientHello, "", "no .* the client uses TLS, which that port probably does not"},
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
	clients := verdict.Reachability{Now: r.now, Logins: r.hub.table.Report(r.now)}.Clients()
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
	e := verdict.Reachability{Now: r.now, Logins: r.hub.table.Report(r.now)}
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
				for _, c := range (verdict.Reachability{Now: r.now, Logins: g.table.Report(r.now)}).Clients() {
					if len(c.ID) > 128 || strings.ContainsAny(c.Problem, "\n\x1b") {
						t.Fatalf("%+v", c)
					}
				}
			}
		}
	})
}
