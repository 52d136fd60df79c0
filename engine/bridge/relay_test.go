package bridge

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/base/mqttpacket"
)

var noLimits RelayLimits

func TestRelayLogin(t *testing.T) {
	const (
		start     = "\x00\x04MQTT\x05"
		kept      = start + "\x00\x00\x1e\x05\x11\xff\xff\xff\xff\x00\x02id"
		ownExpiry = start + "\x00\x00\x1e\x05\x11\x00\x00\x00\x09\x00\x00"
		clean     = start + "\x02\x00\x1e\x00\x00\x00"
		thousand  = "\x21\x03\xe8"
		fallBack  = "\x20\x02\x00\x01"
	)
	for name, c := range map[string]struct{ connect, passed, answer, returned string }{
		"MQTT 3.1.1":        {connect311, connect311, "\x20\x02\x01\x00", "\x20\x02\x01\x00"},
		"refused":           {clean, clean, "\x20\x03\x00\x87\x00", "\x20\x03\x00\x87\x00"},
		"no MQTT 5":         {ownExpiry, ownExpiry, fallBack, fallBack},
		"MQTT 5 turned off": {connect5, kept, "\x20\x03\x00\x84\x00", fallBack},
		"no limit, and 10":  {start + "\x02\x00\x1e\x06\x21\x00\x00\x22\x00\x0a\x00\x00", clean, connack(""), connack(thousand)},
		"limits":            {connect21, kept, connack(strict), connack("\x21\x00\x02")},
		"features":          {connect21, kept, connack("\x24\x00\x25\x00\x28\x00\x29\x00\x2a\x00\x11\x00\x00\x00\x09"), connack(thousand)},
		"shorter keepalive": {connect21, kept, connack("\x13\x00\x1d"), connack(thousand + "\x13\x00\x1d")},
		"longer keepalive":  {connect21, kept, connack("\x13\x00\x1f"), connack(thousand)},
		"no keepalive":      {connect21, kept, connack("\x13\x00\x00"), connack(thousand)},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, noLimits, func(g *rig) {
				g.dial(c.connect)
				g.centre.want(packet(mqttpacket.CONNECT, 0, c.passed))
				g.centre.send(c.answer)
				g.site.want(c.returned)
			})
		})
	}
}

func TestRelayLimitsMessagesInFlight(t *testing.T) {
	for own, limit := range map[uint16]status.BridgeInflight{0: {Limit: 2, IsCentral: true}, 1: {Limit: 1}, 3: {Limit: 2, IsCentral: true}} {
		withRig(t, RelayLimits{MaxInflight: own}, func(g *rig) {
			g.connect(strict)
			all := []string{message(1, 9), message(2, 9), message(3, 9), message(4, 9)}
			g.site.send(all...)
			g.centre.want(all[:limit.Limit]...)
			g.centre.send(ack(9)) // This belongs to an earlier connection.
			g.centre.want()
			g.centre.send(ack(1))
			g.site.want(ack(9), ack(1))
			g.centre.want(all[limit.Limit])
			if g.relay.inflight != limit {
				g.Errorf("got %+v, want %+v", g.relay.inflight, limit)
			}
		})
	}
}

func TestBacklogHoldsUpNoCommand(t *testing.T) {
	const size = 1 << 20
	for name, c := range map[string]struct {
		waiting string
		fit     int
	}{
		"QoS 1": {message(3, size-32), maxBacklog / size},
		"QoS 0": {publish(qos0, 0, "t", list("")+strings.Repeat("x", size)), maxUnqueued / size},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, RelayLimits{MaxInflight: 1}, func(g *rig) {
				g.connect("")
				g.site.send(message(1, 9), message(2, 9), strings.Repeat(c.waiting, c.fit))
				g.centre.want(message(1, 9))
				g.centre.send(message(7, 9))
				g.site.want(message(7, 9))
				g.site.send(ack(7), ping)
				g.centre.want(ack(7), ping)

				// Past the bound, the relay stops reading, and answers the ping that it cannot see.
				g.site.send(c.waiting, ping)
				g.centre.want()
				time.Sleep(localPongInterval)
				g.centre.send(message(8, 9))
				g.site.want(pong, message(8, 9))
			})
		})
	}
}

func TestRelayReducesEveryReasonCode(t *testing.T) {
	for _, isCommand := range []bool{false, true} {
		withRig(t, noLimits, func(g *rig) {
			g.connect(strict)
			sender, receiver := g.both(isCommand)
			for code := range 256 {
				sender.send(message(code+1, 9))
				receiver.want(message(code+1, 9))
				receiver.send(packet(mqttpacket.PUBACK, 0, number(code+1)+string([]byte{byte(code)})+list("\x1f"+text("a reason"))))
				if code < mqttpacket.FirstFailure {
					sender.want(ack(code + 1))
				} else {
					sender.want(ack(code+1, codeImplementation))
				}
				if code == codeTooLarge {
					g.wantRefusal(status.BridgeDropping, status.BridgeRefusal{Code: codeTooLarge, Topic: "t", IsCommand: isCommand})
				}
			}
		})
	}
}

// Only an edited file uses QoS 2.
func TestRelayFollowsQoS2(t *testing.T) {
	withRig(t, RelayLimits{MaxInflight: 1}, func(g *rig) {
		g.connect(strict)
		exact := func(id int) string { return publish(qos2, id, "t", list("")) }
		received, released, complete := packet(mqttpacket.PUBREC, 0, number(1)), packet(mqttpacket.PUBREL, 2, number(1)), packet(mqttpacket.PUBCOMP, 0, number(1))
		g.site.send(exact(1), exact(2), exact(3))
		g.centre.send(received)
		g.site.send(released)
		g.centre.want(exact(1), released)
		g.centre.send(complete, packet(mqttpacket.PUBREC, 0, number(9)))
		g.centre.want(exact(2))
		g.centre.send(packet(mqttpacket.PUBREC, 0, number(2)+"\x95"))
		g.centre.want(exact(3))
		g.site.want(received, complete, packet(mqttpacket.PUBREC, 0, number(9)), packet(mqttpacket.PUBREC, 0, number(2)+"\x83"))
	})
}

func TestRelayDropsWhatWouldBlock(t *testing.T) {
	withRig(t, RelayLimits{MaxCommand: 10_000}, func(g *rig) {
		g.connect(strict)
		g.site.send(message(1, 99), message(2, 99), message(3, 99), message(4, 98))
		g.site.want(ack(1, codeImplementation), ack(2, codeImplementation), ack(3, codeImplementation))
		g.centre.want(message(4, 98))

		g.centre.send(message(1, 9998), message(2, 9997))
		g.centre.want(ack(1, codeImplementation))
		g.site.want(message(2, 9997))
		time.Sleep(status.Recent - 1)
		g.wantRefusal(status.BridgeDropping, status.BridgeRefusal{Code: codeTooLarge, Topic: "t", IsCommand: true})
		time.Sleep(time.Nanosecond)
		g.wantRefusal("", status.BridgeRefusal{})
		if g.refusals.dropped != 4 {
			g.Errorf("%d messages count as dropped", g.refusals.dropped)
		}
	})
}

// In MQTT 3.1.1, the answer to a dropped command would say that it has arrived.
func TestRelayConfirmsNoCommand(t *testing.T) {
	withRig(t, RelayLimits{MaxCommand: 100}, func(g *rig) {
		g.dial(connect311)
		const connack = "\x20\x02\x00\x00"
		g.centre.send(connack, message(1, 200))
		g.site.want(connack, message(1, 200))
	})
}

func TestRelayAdaptsToTheCentralBrokersFeatures(t *testing.T) {
	const (
		shared  = "$share/g/c"
		failure = codeImplementation
	)
	body := list("") + "x"
	refusedFilter := func(code uint8, filter string) status.BridgeRefusal {
		return status.BridgeRefusal{Code: code, Topic: filter[:min(len(filter), maxTopic)], IsSubscription: true}
	}
	long := strings.Repeat("f", 93)
	for name, c := range map[string]struct {
		properties, sent, passed, answer string
		refusal                          status.BridgeRefusal
	}{
		"no retain": {properties: "\x25\x00", sent: publish(qos1|retain, 1, "t", body), passed: publish(qos1, 1, "t", body)},
		"QoS 1":     {properties: "\x24\x01\x25\x01", sent: publish(qos1|retain, 1, "t", body), passed: publish(qos1|retain, 1, "t", body)},
		"QoS 0": {
			"\x24\x00", publish(qos1|retain|mqttpacket.FlagDup, 1, "t", body), publish(qos0|retain, 0, "t", body), ack(1, failure),
			status.BridgeRefusal{Code: codeNoQoS, Topic: "t"},
		},
		"ordinary filter": {properties: "\x28\x00\x2a\x00", sent: subscribe(1, "c", noLocal), passed: subscribe(1, "c", noLocal)},
		"shared filter":   {sent: subscribe(1, shared, noLocal), passed: subscribe(1, shared, noLocal&^mqttpacket.NoLocal)},
		"no sharing":      {"\x2a\x00", subscribe(1, shared, noLocal), "", suback(1, failure), refusedFilter(codeNoSharing, shared)},
		"no wildcards":    {"\x28\x00", subscribe(1, "c/+", noLocal), "", suback(1, failure), refusedFilter(codeNoWildcards, "c/+")},
		"longest filter":  {properties: strict, sent: subscribe(1, long[1:], noLocal), passed: subscribe(1, long[1:], noLocal)},
		"too long":        {strict, subscribe(1, long, noLocal), "", suback(1, failure), refusedFilter(codeTooLarge, long)},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, noLimits, func(g *rig) {
				g.connect(c.properties)
				next := publish(qos0, 0, "next", body)
				g.site.send(c.sent, next)
				g.centre.want(c.passed, next)
				g.site.want(c.answer)
				if _, got := g.refusals.condition(time.Now()); got != c.refusal {
					g.Errorf("got %+v, want %+v", got, c.refusal)
				}
			})
		})
	}
}

func TestExpiryRunsInTheBacklog(t *testing.T) {
	withRig(t, RelayLimits{MaxInflight: 1}, func(g *rig) {
		g.connect("")
		expiring := func(id, seconds int) string {
			return publish(qos1, id, "t", list("\x01\x01\x03"+text("a/b")+"\x02\x00\x00"+number(seconds))+"x")
		}
		g.site.send(expiring(1, 1), expiring(2, 10), expiring(3, 11), message(4, 9))
		time.Sleep(10 * time.Second)
		g.centre.send(ack(1))
		g.centre.want(expiring(1, 1), expiring(3, 1))
		if got := g.site.take(); len(got) != len(ack(1)+ack(2, codeImplementation)) || !strings.Contains(got, ack(2, codeImplementation)) {
			g.Errorf("got %q", got)
		}
		g.centre.send(ack(3))
		g.centre.want(message(4, 9))
	})
}

// A broker may end the connection at a message before it has answered the earlier ones.
func TestOnlyARepeatedObjectionDropsAMessage(t *testing.T) {
	blaming := []byte{0x81, 0x82, 0x83, 0x87, 0x8f, 0x90, 0x94, 0x95, 0x99, 0x9b, 0x9e, 0xa1, 0xa2}
	innocent, poison, later := message(1, 9), message(2, 9), message(3, 9)
	for code := range byte(0xa4) {
		if code == codeNoRetain {
			continue
		}
		for _, isCommand := range []bool{false, true} {
			withRig(t, noLimits, func(g *rig) {
				g.connect("")
				sender, receiver := g.both(isCommand)
				sender.send(innocent, poison, later)
				receiver.send(disconnect(code))

				g.connect("")
				sender, receiver = g.both(isCommand)
				sender.send(innocent, poison, later)
				if isBlamed := slices.Contains(blaming, code); isBlamed && !isCommand {
					receiver.want(innocent)
					receiver.send(ack(1))
					receiver.want(poison)
				} else {
					receiver.want(innocent, poison, later)
					receiver.send(ack(1))
				}
				receiver.send(disconnect(code))

				g.connect("")
				sender, receiver = g.both(isCommand)
				sender.send(poison, later)
				if !slices.Contains(blaming, code) {
					receiver.want(poison, later)
					return
				}
				receiver.want(later)
				sender.want(ack(2, codeImplementation))
				if want := (status.BridgeRefusal{Code: code, Topic: "t", IsCommand: isCommand}); g.refusals.last != want {
					g.Errorf("got %+v, want %+v", g.refusals.last, want)
				}
				time.Sleep(status.Recent) // The broker may have been corrected.
				sender.send(poison)
				receiver.want(poison)
			})
		}
	}
}

func TestFilterThatEndsConnectionsIsRefused(t *testing.T) {
	good, bad := subscribe(1, "good", noLocal), subscribe(2, "bad", noLocal)
	withRig(t, noLimits, func(g *rig) {
		g.connect("")
		g.site.send(good, bad, message(3, 9))
		g.centre.send(disconnect(notAuthorized))
		g.connect("")
		g.site.send(good, bad, message(3, 9))
		g.centre.send(suback(1, 1))
		g.centre.want(good, bad)
		g.centre.send(disconnect(notAuthorized))
		g.site.want(suback(1, 1))
		g.connect("")
		g.site.send(good, bad, message(3, 9))
		g.centre.want(good, message(3, 9))
		g.wantRefusal(status.BridgeRefused, status.BridgeRefusal{Code: notAuthorized, Topic: "bad", IsSubscription: true})
	})
}

// mosquitto unsubscribes from the topics that go out while a filter is being removed.
func TestUnsubscribingGetsNoMessageBlamed(t *testing.T) {
	unsubscribe := packet(mqttpacket.UNSUBSCRIBE, 2, number(1)+list("")+text("#"))
	withRig(t, noLimits, func(g *rig) {
		for range 2 {
			g.connect("")
			g.site.send(unsubscribe, message(2, 9))
			g.centre.send(disconnect(codeNoWildcards))
		}
		g.connect("")
		g.site.send(unsubscribe, message(2, 9))
		g.site.want(packet(mqttpacket.UNSUBACK, 0, number(1)+list("")+"\x83"))
		g.centre.want(message(2, 9))
		g.wantRefusal("", status.BridgeRefusal{})
	})
}

// Each connection repeats a retained message, and at QoS 0 it is never among the unanswered ones.
func TestMessageAtQoS0GetsNoOtherBlamed(t *testing.T) {
	poison := publish(qos0|retain, 0, "bad", list(""))
	for _, isCommand := range []bool{false, true} {
		withRig(t, noLimits, func(g *rig) {
			g.connect("")
			sender, receiver := g.both(isCommand)
			sender.send(poison, message(1, 9))
			receiver.send(disconnect(0x90))
			g.connect("")
			sender, receiver = g.both(isCommand)
			sender.send(poison, message(1, 9))
			time.Sleep(replayTime)
			sender.send(poison)
			receiver.want(message(1, 9))
			receiver.send(ack(1))
			sender.send(poison)
			receiver.want(poison)
		})
	}
}

// The site's broker cannot say in its CONNECT that it has no retained messages.
func TestRelayLearnsThatRetainIsRefused(t *testing.T) {
	for _, isCommand := range []bool{false, true} {
		withRig(t, noLimits, func(g *rig) {
			g.connect("")
			sender, receiver := g.both(isCommand)
			sender.send(publish(qos1|retain, 1, "t", list("")))
			receiver.send(disconnect(codeNoRetain))
			g.connect("")
			sender, receiver = g.both(isCommand)
			sender.send(publish(qos1|retain, 1, "t", list("")), publish(qos0|retain, 0, "t", list("")))
			receiver.want(publish(qos1, 1, "t", list("")), publish(qos0, 0, "t", list("")))
		})
	}
}

func TestCulpritsAndRequestsAreBounded(t *testing.T) {
	var b blame
	now := time.Unix(1e9, 0)
	for key := range fingerprint(maxCulprits + 1) {
		if code, _ := b.judge(now, 0); key > 0 && code == 0 {
			t.Errorf("the first of %d culprits is forgotten", key)
		}
		b.noteDisconnect(now, codeTooLarge, []request{{key: key, isSuspect: true}})
	}
	if code, _ := b.judge(now, 0); code != 0 {
		t.Error("too many culprits are kept")
	}
	f := newFlight(1, 1, 0)
	for i := range maxRequests + 1 {
		f.add(request{key: fingerprint(i)})
	}
	if all := f.unanswered(); len(all) != maxRequests || all[0].key != 1 {
		t.Errorf("got %d requests from %d", len(all), all[0].key)
	}
}

func TestRelayPromptsOnlyWhileNothingIsInFlight(t *testing.T) {
	withRig(t, noLimits, func(g *rig) {
		const pubcomp = "\x70\x02\x00\x07"
		g.dial(connect5)
		g.centre.send(connack(""))
		g.site.take()
		g.site.answerPings(pong, message(7, 9)) // The relay has not seen this message when it finds itself idle.
		time.Sleep(time.Minute)
		g.site.want()
		g.site.answerPings(pong)
		g.centre.send(ack(7))
		time.Sleep(time.Minute)
		g.site.want(ack(7), strings.Repeat(pubcomp, longestQueue/siteInflight))
		for owed, sent := range map[int32]int{1: 1, longestQueue: longestQueue, longestQueue + 1: longestQueue} {
			g.relay.prompter.owe(owed)
			time.Sleep(time.Hour)
			g.site.want(strings.Repeat(pubcomp, sent))
		}
	})
}

// mosquitto needs that answer in MQTT 3.1.1, and so does the probe of sheaf bridge.
func TestRelayWithholdsTheStatesAck(t *testing.T) {
	const probe = "\x00\x04MQTT\x05\x00\x00\x1e\x00\x00\x02id"
	for connect, want := range map[string]string{connect5: ack(8), connect21: ack(8), connect311: ack(7) + ack(8), probe: ack(7) + ack(8)} {
		withRig(t, noLimits, func(g *rig) {
			g.dial(connect[:7] + "\x2c" + connect[8:]) // These flags stand for the will.
			g.centre.send(connack(""))
			g.site.take()
			g.site.send(message(7, 9), message(8, 9))
			g.centre.send(ack(7), ack(8))
			g.site.want(want)
		})
	}
}

// A broker that gets a DISCONNECT publishes no will, and so keeps 1 as the bridge's state.
func TestRelayEndsWithEitherBroker(t *testing.T) {
	for _, c := range []struct {
		isCentral    bool
		sent, passed string
	}{
		{false, message(1, 9) + disconnect(), message(1, 9) + disconnect()}, {false, disconnect(0x82), ""}, {false, "", ""},
		{true, message(1, 9) + disconnect(0x8b), message(1, 9)}, {true, "", ""},
	} {
		withRig(t, noLimits, func(g *rig) {
			g.connect(strict)
			leaving, other := g.both(c.isCentral)
			leaving.send(c.sent)
			leaving.conn.Close()
			other.want(c.passed)
			if _, err := other.conn.Write([]byte{0}); err == nil {
				g.Error("the other connection is open")
			}
		})
	}
}

func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		site, conn := newBroker(t)
		var due []bool
		go watch(newSide(conn), []string{"c/#"}, new(witness), func(message fingerprint) { due = append(due, message != 0) })
		retained := publish(qos1|retain, 2, "t", "")
		site.send(message(1, 9000), retained, publish(qos0, 0, "t", ""), publish(qos1, 3, "c", ""), ping)
		time.Sleep(replayTime)
		site.send(retained)
		site.want("\x20\x02\x00\x00", ack(1), ack(2), ack(3), pong, ack(2))
		if !slices.Equal(due, []bool{true, false, false, false, false, true}) {
			t.Errorf("got %v", due)
		}
	})
}

// No bytes of either broker may crash the gateway, or keep a goroutine after the connections have ended.
func FuzzRelay(f *testing.F) {
	f.Add(message(1, 9)+message(2, 200)+subscribe(3, "$share/g/#", noLocal)+ack(1, codeTooLarge), connack(strict)+message(1, 60)+ack(1)+suback(3, 1))
	f.Add(publish(qos2|retain, 1, "c", list("\x02\x00\x00\x00\x01"))+disconnect(0x81), connack("\x24\x00")+publish(retain, 0, "c", list("")))
	// The centre stops in the middle of a packet, while another packet waits to be sent to the site.
	f.Add("7\v\x00\x00\"\x00\x01\x00\x00\x01\xe0\x01\x81", " \x05\x01\x00\x02$\x00\xdcP1\xff\xff\x01c\x00")
	f.Fuzz(func(t *testing.T, fromSite, fromCentre string) {
		withRig(t, RelayLimits{MaxCommand: 50}, func(g *rig) {
			for range 3 {
				g.dial(connect5)
				g.centre.send(fromCentre)
				g.site.send(fromSite)
			}
			watched, conn := newBroker(g.T)
			go watch(newSide(conn), nil, new(witness), func(fingerprint) {})
			watched.send(fromSite)
		})
	})
}
