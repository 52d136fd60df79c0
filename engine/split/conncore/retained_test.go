package conncore

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/split/retained"
	"sheaf/engine/split/stream"
	"sheaf/parsers/mqtt"
)

const tick = time.Millisecond

// A pollingBroker reads the ready packets in each tick, and takes its connections in any order.
type pollingBroker struct {
	*world
	random  *rand.Rand
	version uint8
	devices []*scriptedHost
	unread  map[*scriptedHost][]byte
	ignored *scriptedHost // ignored is a connection that the broker does not read.
	pings   int
	// answers has what the broker has yet to send, roundTrip after it has read each request.
	roundTrip time.Duration
	answers   []delayedAnswer
	// values has the payloads in the order of their reading, and readAt the times.
	values []string
	readAt map[string]time.Duration
}

type delayedAnswer struct {
	at     time.Duration
	host   *scriptedHost
	packet string
}

// newPollingBroker returns a broker whose devices have logged in, behind a window of 100 ms.
func newPollingBroker(t *testing.T, seed uint64, devices int, version uint8) *pollingBroker {
	b := &pollingBroker{
		world: newWorld(t, 100*tick), random: rand.New(rand.NewPCG(seed, 0)), version: version,
		unread: map[*scriptedHost][]byte{}, readAt: map[string]time.Duration{},
	}
	b.onRead = func(h *scriptedHost, data []byte) { b.unread[h] = append(b.unread[h], data...) }
	for i := range devices {
		h := b.host(fmt.Sprint("client", 10+i))
		b.devices = append(b.devices, h)
		b.write(h, mqttPacket(0x10, fmt.Sprintf("\x00\x04MQTT%c\x02\x00\x00%s\x00\x02%02d", version, b.noProperties(), i)))
	}
	b.run(time.Second)
	return b
}

func (b *pollingBroker) noProperties() string {
	if b.version == 5 {
		return "\x00"
	}
	return ""
}

func mqttPacket(first byte, body string) string { return string([]byte{first, byte(len(body))}) + body }

func publication(first byte, topic, rest string) string {
	return mqttPacket(first, string([]byte{0, byte(len(topic))})+topic+rest)
}

func (b *pollingBroker) write(h *scriptedHost, data string) {
	h.deadline = b.now
	if _, err := h.Write(b.now, []byte(data)); err != nil {
		b.t.Fatalf("%s: writing a packet: %v", h.name, err)
	}
}

func (b *pollingBroker) retain(device int, topic, value string) {
	b.write(b.devices[device], publication(0x31, topic, b.noProperties()+value))
	b.run(tick)
}

// connectionOf returns the broker's end of a device's connection.
func (b *pollingBroker) connectionOf(device int) *scriptedHost {
	return b.host(fmt.Sprint("broker", 10+device))
}

func (b *pollingBroker) run(d time.Duration) {
	for range d / tick {
		b.runUntil(b.now + tick)
		for ready := b.ready(); len(ready) > 0; ready = b.ready() {
			b.readPacket(ready[b.random.IntN(len(ready))])
		}
		for ; len(b.answers) > 0 && b.answers[0].at <= b.now; b.answers = b.answers[1:] {
			b.write(b.answers[0].host, b.answers[0].packet)
		}
	}
}

func (b *pollingBroker) ready() []*scriptedHost {
	return slices.DeleteFunc(slices.Clone(b.hosts), func(h *scriptedHost) bool {
		data := b.unread[h]
		return !strings.HasPrefix(h.name, "broker") || h == b.ignored || len(data) < 2 || len(data) < 2+int(data[1])
	})
}

func (b *pollingBroker) readPacket(h *scriptedHost) {
	packet := b.unread[h][:2+b.unread[h][1]]
	b.unread[h] = b.unread[h][len(packet):]
	switch mqtt.Name(packet[0] >> 4) {
	case mqtt.CONNECT:
		b.write(h, mqttPacket(0x20, "\x00\x00"+b.noProperties()))
	case mqtt.PINGREQ:
		b.pings++
		b.answers = append(b.answers, delayedAnswer{b.now + b.roundTrip, h, packets["PINGRESP"]})
	case mqtt.PUBLISH:
		_, value, _ := strings.Cut(string(packet), "=")
		b.values = append(b.values, "="+value)
		b.readAt["="+value] = b.now
		if hasQoS := packet[0]&0x06 != 0; hasQoS {
			b.answers = append(b.answers, delayedAnswer{b.now + b.roundTrip, h, mqttPacket(0x40, "\x00\x01")})
		}
	}
}

func TestRetainedMessagesReachTheBrokerInOrder(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 1))
		b := newPollingBroker(t, seed, 2+random.IntN(19), 4)
		sent := map[string][]string{}
		for i := range 2 + random.IntN(40) {
			device := random.IntN(len(b.devices))
			topic := []string{"a", "b", "plain"}[random.IntN(3)]
			value := fmt.Sprint("=", topic, i)
			switch {
			case topic == "plain":
				b.write(b.devices[device], publication(0x30, "a", value))
			case random.IntN(4) == 0: // The header is split across two writes.
				packet := publication(0x31, topic, value)
				cut := 1 + random.IntN(4)
				b.write(b.devices[device], packet[:cut])
				b.write(b.devices[device], packet[cut:])
			default:
				b.write(b.devices[device], publication(0x31, topic, value))
			}
			sent[topic] = append(sent[topic], value)
			b.run(time.Duration(random.IntN(5)) * tick)
		}
		b.run(time.Second)

		for _, topic := range []string{"a", "b"} {
			want := sent[topic]
			got := slices.DeleteFunc(slices.Clone(b.values), func(v string) bool { return !slices.Contains(want, v) })
			from := max(len(want)-retained.MaxOrdered, 0)
			if len(got) != len(want) || !slices.Equal(got[from:], want[from:]) {
				t.Fatalf("seed %d: the broker has read %v, want %v", seed, got, want)
			}
		}
		for _, h := range b.devices {
			if got := string(b.unread[h]); got != packets["CONNACK"] {
				t.Fatalf("seed %d: a device has got %q, want only its CONNACK", seed, got)
			}
		}
	}
}

func TestRetainedOrderFollowsTopicAliases(t *testing.T) {
	const alias = "\x03\x23\x00\x01"
	for seed := range uint64(10) {
		b := newPollingBroker(t, seed, 2, 5)
		b.write(b.devices[1], publication(0x30, "a", alias+"=first"))
		b.run(time.Second)
		b.write(b.devices[1], publication(0x30, "other", "\x00=other"))
		b.retain(0, "a", "=on")
		b.write(b.devices[1], publication(0x31, "", alias+"=off"))
		b.run(time.Second)
		if last := b.values[len(b.values)-1]; last != "=off" {
			t.Fatalf("seed %d: the broker has read %v, want =off last", seed, b.values)
		}
	}
}

func TestArrivalOrdersWritesThatOvertake(t *testing.T) {
	b := newPollingBroker(t, 0, 2, 4)
	b.devices[0].Arrived(b.now - tick)
	b.devices[1].Arrived(b.now - 2*tick)
	b.retain(0, "a", "=off")
	b.retain(1, "a", "=on")
	b.run(time.Second)
	if want := []string{"=on", "=off"}; !slices.Equal(b.values, want) {
		t.Errorf("the broker has read %v, want %v", b.values, want)
	}
}

func TestRetainedMessageWaitsOnlyBriefly(t *testing.T) {
	const transit = 100*tick + delay
	b := newPollingBroker(t, 0, 3, 4)
	b.ignored = b.connectionOf(0)
	began := b.now
	b.retain(0, "a", "=unread")
	b.retain(1, "a", "=held")
	b.retain(2, "b", "=free")
	b.run(time.Second)
	for value, want := range map[string]time.Duration{"=held": transit + readTime, "=free": transit} {
		if took := b.readAt[value] - began; took < want || took > want+tick {
			t.Errorf("%s took %v, want %v", value, took, want)
		}
	}
	if b.pings != 0 {
		t.Errorf("the broker has read %d pings, want none", b.pings)
	}
}

func TestWhatEndsTheWaitOfARetainedMessage(t *testing.T) {
	for name, test := range map[string]struct {
		first byte
		leave func(*pollingBroker)
		wait  time.Duration
	}{
		"PUBACK":     {0x33, func(*pollingBroker) {}, tick},
		"DISCONNECT": {0x31, func(b *pollingBroker) { b.write(b.devices[0], packets["DISCONNECT"]) }, readTime},
		"reset":      {0x31, func(b *pollingBroker) { b.devices[0].Reset(b.now) }, readTime},
	} {
		b := newPollingBroker(t, 0, 2, 4)
		b.roundTrip = tick
		b.write(b.devices[0], publication(test.first, "a", "\x00\x01=on"))
		b.write(b.devices[1], publication(test.first, "a", "\x00\x01=off"))
		test.leave(b)
		b.run(time.Second)
		if gap := b.readAt["=off"] - b.readAt["=on"]; (gap - test.wait).Abs() > tick {
			t.Errorf("%s: the second value came %v later, want %v", name, gap, test.wait)
		}
	}
}

// The devices wait for their acknowledgements from a broker that takes 40 ms to answer.
func TestSharedTopicAddsNoRoundTripToTheBroker(t *testing.T) {
	const devices, roundTrip = retained.MaxOrdered + 1, 40 * tick
	lastAnswer := func(topic func(device int) string) time.Duration {
		b := newPollingBroker(t, 0, devices, 4)
		b.roundTrip = roundTrip
		began := b.now
		for i, h := range b.devices {
			b.write(h, publication(0x33, topic(i), "\x00\x01=on"))
			b.run(tick)
		}
		isUnanswered := func(h *scriptedHost) bool { return len(b.unread[h]) == len(packets["CONNACK"]) }
		for slices.ContainsFunc(b.devices, isUnanswered) && b.now < began+time.Minute {
			b.run(tick)
		}
		return b.now - began
	}
	own := lastAnswer(func(device int) string { return fmt.Sprint(device) })
	shared := lastAnswer(func(int) string { return "a" })
	if limit := own + 20*tick; shared > limit {
		t.Errorf("the last PUBACK took %v on a shared topic, want at most %v", shared, limit)
	}
}

func TestRetainedOrderDoesNotAllocate(t *testing.T) {
	b := newPollingBroker(t, 0, 2, 4)
	site, hub := &b.gateways[0].Link, &b.gateways[1].Link
	conns := slices.Repeat([]*scriptedHost{b.connectionOf(0), b.connectionOf(1)}, 2)
	message := []byte(publication(0x31, "a", "=on"))
	buf := make([]byte, 0, 2000)
	frame := b.gateways[0].written
	exchange := func() {
		b.now += tick
		frame++
		for _, h := range b.devices {
			_, _ = h.Write(b.now, message)
		}
		hub.Heard(b.now, b.gateways[1].written, 2*delay)
		for {
			var g stream.Segment
			if !g.Parse(site.Session.Next(buf, b.now, frame, false)) {
				break
			}
			_, _ = hub.Session.Receive(b.now, &g, true)
		}
		site.Session.Flushed(b.now, frame, 10, false)
		site.Heard(b.now, frame, 2*delay)

		for _, h := range conns {
			b.now += readTime
			for err := error(nil); err == nil; {
				h.Step(b.now)
				_, err = h.Read(b.now, buf[:100])
			}
		}
	}
	for range 10 {
		exchange()
	}
	before, want := hub.Counts.Delivered, uint64(100*2*len(message))
	if n := testing.AllocsPerRun(100, exchange); n != 0 || hub.Counts.Delivered < before+want {
		t.Errorf("%v allocations for each pair of messages, with %d bytes; want none, with at least %d", n, hub.Counts.Delivered-before, want)
	}
}
