package bridge

import (
	"bufio"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/base/mqttpacket"
)

const (
	notAuthorized = 0x87
	// reconnectTime is mosquitto's shortest pause between two connections.
	reconnectTime = 5 * time.Second
)

// retained returns a retained message with a payload of the given size.
func retained(qos uint8, id int, topic string, size int) string {
	return publish(qos|retain, id, topic, list("")+strings.Repeat("x", size))
}

// hangUp closes the central broker's connection without a DISCONNECT, and waits until mosquitto would connect again.
func (g *rig) hangUp() {
	g.centre.conn.Close()
	time.Sleep(reconnectTime)
}

// hangUpAt runs connections at which the central broker leaves the same packets unanswered.
func (g *rig) hangUpAt(times int, packets ...string) {
	for range times {
		g.connect("")
		g.site.send(packets...)
		g.hangUp()
	}
}

// takePackets returns the packets that a broker has received.
func (b *broker) takePackets() (packets []string) {
	for rest := b.take(); rest != ""; {
		h, err := mqttpacket.ReadHeader(bufio.NewReader(strings.NewReader(rest)))
		must(b.T, err)
		packets = append(packets, rest[:h.Size()])
		rest = rest[h.Size():]
	}
	return packets
}

func parsePublish(t *testing.T, packet string) mqttpacket.Publish {
	r := bufio.NewReader(strings.NewReader(packet))
	h, err := mqttpacket.ReadHeader(r)
	must(t, err)
	p, err := mqttpacket.ReadPublish(r, h, mqttpacket.Level5)
	must(t, err)
	return p
}

// A refusingPair plays two brokers of release 2.0.20 with the worst timing. The central broker hangs up at each message
// below "bad/". If a packet follows that message, all answers of that round trip are lost.
type refusingPair struct {
	*rig
	code uint8 // code is that of the refusal.
	// repeated returns the retained messages that the site's broker queues for each connection.
	repeated func(nextID func() int) []string

	queue   []string
	lastID  int
	arrived map[string]bool // arrived has the topics of the messages that the central broker has accepted.
}

func (p *refusingPair) nextID() int {
	p.lastID++
	return p.lastID
}

// runConnection reports whether the connection is still open once nothing more happens.
func (p *refusingPair) runConnection() bool {
	p.connect("")
	p.queue = append(p.queue, p.repeated(p.nextID)...)
	p.site.send(p.queue...)
	p.queue = slices.DeleteFunc(p.queue, func(m string) bool { return parsePublish(p.T, m).ID == 0 })

	for {
		packets := p.centre.takePackets()
		answers, hangsUp := p.answer(packets)
		p.centre.send(answers...)
		for _, a := range p.site.takePackets() {
			p.queue = slices.DeleteFunc(p.queue, func(m string) bool { return number(int(parsePublish(p.T, m).ID)) == a[2:4] })
		}
		if hangsUp {
			p.hangUp()
			return false
		}
		if len(packets) == 0 {
			return true
		}
	}
}

func (p *refusingPair) answer(packets []string) (answers []string, hangsUp bool) {
	for i, packet := range packets {
		m := parsePublish(p.T, packet)
		switch isRefused := strings.HasPrefix(m.Topic, "bad/"); {
		case isRefused && (i < len(packets)-1 || m.ID == 0):
			return nil, true
		case isRefused:
			return append(answers, ack(int(m.ID), p.code)), true
		case m.ID != 0:
			answers = append(answers, ack(int(m.ID)))
		}
		p.arrived[m.Topic] = true
	}
	return answers, false
}

func TestRefusedRetainedMessageBlocksNoOther(t *testing.T) {
	const readings = 100
	for _, c := range []struct {
		name            string
		qos, code       uint8
		refused, size   int // The site has that many refused messages of this size.
		mostConnections int
	}{
		{"too large", qos1, codeTooLarge, 1, 10_000, 8},
		{"not authorized", qos1, notAuthorized, 1, 1, 8},
		{"three messages", qos1, codeTooLarge, 3, 10_000, 16},
		{"QoS 0", qos0, codeTooLarge, 1, 10_000, 5},
	} {
		for _, position := range []int{0, 1, 30, 62, readings - 1} {
			t.Run(fmt.Sprintf("%s/at %d", c.name, position), func(t *testing.T) {
				withRig(t, noLimits, func(g *rig) {
					bad := func(nextID func() int) (messages []string) {
						for i := range c.refused {
							messages = append(messages, retained(c.qos, nextID(), fmt.Sprint("bad/", i), c.size))
						}
						return messages
					}
					p := &refusingPair{rig: g, code: c.code, arrived: map[string]bool{}}
					p.repeated = func(nextID func() int) []string {
						return append(bad(nextID), retained(qos0, 0, "good/0", 100), retained(qos1, nextID(), "good/1", 100))
					}
					for i := range readings {
						if i == position {
							p.queue = append(p.queue, bad(p.nextID)...)
						}
						p.queue = append(p.queue, publish(qos1, p.nextID(), fmt.Sprint("reading/", i), list("")))
					}

					for n := 1; !p.runConnection(); n++ {
						if n == c.mostConnections {
							g.Fatalf("the broker has hung up %d times, and %d messages are still queued", n, len(p.queue))
						}
					}
					if want := readings + 2; len(p.arrived) != want || len(p.queue) > 0 {
						g.Errorf("%d messages have arrived and %d are queued, want %d and none", len(p.arrived), len(p.queue), want)
					}
					if got := g.refusals.last.Topic; !strings.HasPrefix(got, "bad/") {
						g.Errorf("the status names the topic %q, want a refused one", got)
					}
				})
			})
		}
	}
}

// A restart of the hub or a crash of the broker is a hang-up too.
func TestHangUpsDropNoMessageAtQoS1(t *testing.T) {
	var all []string
	for id := range 7 {
		all = append(all, message(id+1, 9))
	}
	withRig(t, noLimits, func(g *rig) {
		g.hangUpAt(pacingHangUps-1, all...)
		g.connect("")
		g.site.send(all...)
		g.centre.want(all...)
		g.hangUp()

		g.connect("")
		g.site.send(all...)
		g.centre.want(all[0])
		g.centre.send(ack(1))
		g.centre.want(all[1:3]...)
		g.centre.send(ack(2), ack(3))
		g.centre.want(all[3:]...)
		g.hangUp()

		g.hangUpAt(10, all[3:]...)
		g.connect("")
		g.site.send(all[3:]...)
		g.centre.send(ack(4))
		g.centre.want(all[3:]...)
		g.wantRefusal("", status.BridgeRefusal{})
	})
}

// The site's broker ends a connection when an outage keeps its pings unanswered.
func TestSitesOwnCloseIsNoHangUp(t *testing.T) {
	withRig(t, noLimits, func(g *rig) {
		for range pacingHangUps + 2 {
			g.connect("")
			g.site.send(message(1, 9), message(2, 9), retained(qos0, 0, "t", 100))
			g.centre.want(message(1, 9), message(2, 9), retained(qos0, 0, "t", 100))
		}
	})
}

func TestOnlyRefusalsThatEndTwoConnectionsDropCopies(t *testing.T) {
	const quotaExceeded = 0x97
	tooLarge := ack(1, codeTooLarge)
	for name, c := range map[string]struct {
		flags     uint8
		closes    int
		answers   string
		lag       time.Duration
		isDropped bool
	}{
		"just in time":      {retain, 2, tooLarge, closeLag - 1, true},
		"too late":          {retain, 2, tooLarge, closeLag, false},
		"with a DISCONNECT": {retain, 2, tooLarge + disconnect(quotaExceeded), 0, true},
		"a later answer":    {retain, 2, tooLarge + ack(2), 0, false},
		"a passing cause":   {retain, 2, ack(1, quotaExceeded), 0, false},
		"not retained":      {0, 2, tooLarge, 0, false},
		// The broker may restart because its access list has been corrected.
		"one restart": {retain, 1, ack(1, notAuthorized), 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, noLimits, func(g *rig) {
				copyWith := func(id int) string { return publish(qos1|c.flags, id, "t", list("")+"on") }
				for range c.closes {
					g.connect("")
					g.site.send(copyWith(1), message(2, 9))
					g.centre.send(c.answers)
					time.Sleep(c.lag)
					g.hangUp()
				}

				g.connect("")
				if c.isDropped {
					g.site.send(copyWith(3))
					g.site.want(ack(3, codeImplementation))
					g.centre.want()
					time.Sleep(catchUpTime) // The broker may have been corrected.
					g.relay.evidence(time.Now())
				}
				g.site.send(copyWith(4))
				g.centre.want(copyWith(4))
			})
		})
	}
}

func TestAcceptedCopyEndsTheDoubt(t *testing.T) {
	withRig(t, noLimits, func(g *rig) {
		g.connect("")
		g.site.send(retained(qos1, 1, "t", 10))
		g.centre.send(ack(1, notAuthorized))
		g.hangUp()

		g.connect("")
		g.site.send(retained(qos1, 2, "t", 10), message(3, 9))
		g.centre.want(retained(qos1, 2, "t", 10))
		g.centre.send(ack(2))
		g.site.send(retained(qos1, 4, "t", 10))
		g.centre.want(message(3, 9), retained(qos1, 4, "t", 10))
	})
}

// A bad link or a hub that restarts can end any number of connections just after the same retained message.
func TestHangUpsDropNoMessageAtQoS0(t *testing.T) {
	withRig(t, noLimits, func(g *rig) {
		state := retained(qos0, 0, "t", 10)
		g.hangUpAt(10, state)

		g.connect("")
		g.site.send(message(1, 9), state, message(2, 9), state)
		g.centre.want(message(1, 9))
		g.centre.send(ack(1))
		g.centre.want(retained(qos1, raisedID, "t", 10))
		g.centre.send(ack(raisedID))
		g.centre.want(message(2, 9), state)
		g.site.want(ack(1))
		g.wantRefusal("", status.BridgeRefusal{})
	})
}

func TestOnlyTheLikeliestCauseIsRaisedToQoS1(t *testing.T) {
	small, large := retained(qos0, 0, "small", 10), retained(qos0, 0, "large", 100)
	sizeLimit := func(n int) string { return "\x27\x00\x00" + number(n) }
	const maximumQoS0 = "\x24\x00"
	for name, c := range map[string]struct {
		hangUps    int
		before     func(*rig) // before runs ahead of each hang-up.
		properties string     // properties are those of the last CONNACK.
		isRaised   bool
	}{
		"enough hang-ups":  {pacingHangUps, func(*rig) {}, "", true},
		"too few hang-ups": {pacingHangUps - 1, func(*rig) {}, "", false},
		"just in time":     {pacingHangUps, func(*rig) { time.Sleep(catchUpTime - 1) }, "", true},
		"too late":         {pacingHangUps, func(*rig) { time.Sleep(catchUpTime) }, "", false},
		"a larger request": {pacingHangUps, func(g *rig) { g.site.send(message(1, 200)) }, "", false},
		"a later answer": {pacingHangUps, func(g *rig) {
			time.Sleep(time.Millisecond)
			g.site.send(message(1, 9))
			g.centre.send(ack(1))
		}, "", false},
		"room for an identifier":    {pacingHangUps, func(*rig) {}, sizeLimit(len(large) + 2), true},
		"no room for an identifier": {pacingHangUps, func(*rig) {}, sizeLimit(len(large) + 1), false},
		"a broker without QoS 1":    {pacingHangUps, func(*rig) {}, maximumQoS0, false},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, noLimits, func(g *rig) {
				for range c.hangUps {
					g.connect("")
					g.site.send(small, large, small)
					c.before(g)
					synctest.Wait()
					g.hangUp()
				}

				g.connect(c.properties)
				g.site.send(small, large)
				if c.isRaised {
					g.centre.want(small, retained(qos1, raisedID, "large", 100))
				} else {
					g.centre.want(small, large)
				}
			})
		})
	}
}
