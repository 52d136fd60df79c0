package hold

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"sheaf/parsers"
)

// A dialect has one protocol's handshake, and the writes of a message with a payload of eight bytes.
type dialect struct {
	port         uint16
	hello, reply string
	publish      func(id byte, payload string) []string
}

func mqttPublish(id byte, payload string) []string {
	return []string{"\x32\x0d\x00\x01t\x01" + string([]byte{id}) + payload}
}

var dialects = map[string]dialect{
	"MQTT": {1883, connect, puback, mqttPublish},
	"MQTT in pieces": {1883, connect, puback, func(id byte, payload string) []string {
		b := mqttPublish(id, payload)[0]
		return []string{b[:2], b[2:7], b[7:]}
	}},
	"WebSocket": {9001, "GET / HTTP/1.1\r\nUpgrade: websocket\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n\x82\x90\x00\x00\x00\x00" + connect, "\x82\x04" + puback,
		func(id byte, payload string) []string {
			return []string{string(parsers.Mask([]byte{0x82, 0x8f, 0, 0, 0, id}, []byte(mqttPublish(id, payload)[0]), uint32(id), 0))}
		}},
	"NATS": {4222, "PING\r\n", "MSG _INBOX.a 1 0\r\n\r\n", func(id byte, payload string) []string {
		return []string{fmt.Sprintf("PUB t _INBOX.%d 8\r\n%s\r\n", id, payload)}
	}},
	"Redis": {6379, "*1\r\n$4\r\nPING\r\n", "$3\r\n1-0\r\n", func(_ byte, payload string) []string {
		return []string{"*5\r\n$4\r\nXADD\r\n$1\r\nt\r\n$1\r\n*\r\n$1\r\nv\r\n$8\r\n" + payload + "\r\n"}
	}},
	"STOMP": {61613, "CONNECT\n\n\x00", "RECEIPT\n\n\x00", func(id byte, payload string) []string {
		return []string{fmt.Sprintf("SEND\ndestination:t\nreceipt:%d\n\n%s\x00", id, payload)}
	}},
	"AMQP": {5672, "AMQP\x00\x00\x09\x01", "ack", func(_ byte, payload string) []string {
		return []string{
			"\x01\x00\x01\x00\x00\x00\x0a\x00\x3c\x00\x28\x00\x00\x00\x01k\x00\xce",
			"\x02\x00\x01\x00\x00\x00\x0e\x00\x3c\x00\x00\x00\x00\x00\x00\x00\x00\x00\x08\x00\x00\xce",
			"\x03\x00\x01\x00\x00\x00\x08" + payload + "\xce",
		}
	}},
}

// A publisher is a watched client whose broker replies 100 ms after a message has left.
type publisher struct {
	*client
	dialect
	repeats Repeats
	id      byte
	replyAt time.Duration
	pending int

	hastened, repeated int
}

func newPublisher(t *testing.T, d dialect) *publisher {
	p := &publisher{client: &client{now: sec}, dialect: d}
	p.reconnect(t)
	return p
}

func (p *publisher) reconnect(t *testing.T) {
	now := p.now
	p.client = newClient(t, p.port)
	p.now, p.pending = now, 0
	p.flow.Watch(&p.repeats)
	p.send(p.hello)
	if p.hello == connect {
		p.receive(connack)
	}
}

func (p *publisher) post(reading int) {
	p.id++
	wait := confirm.Wait
	for _, part := range p.publish(p.id, fmt.Sprintf("%08d", reading)) {
		wait = min(wait, p.send(part).Wait)
	}
	if wait == prompt.Wait {
		p.hastened++
	}
	if at := p.now + wait + 100*ms; p.pending == 0 || at < p.replyAt {
		p.replyAt = at
	}
	p.pending++
	p.repeated += p.flow.TakeRepeated()
}

func (p *publisher) sleepUntil(at time.Duration) {
	for ; p.pending > 0 && p.replyAt <= at; p.pending-- {
		p.now = p.replyAt
		p.receive(p.reply)
	}
	p.now = at
}

// call publishes a reading, and reports whether its reply has come within 5 s.
func (p *publisher) call(reading int) bool {
	p.post(reading)
	p.sleepUntil(min(p.replyAt, p.now+5*sec))
	return p.pending == 0
}

func TestAgentThatKeepsItsBufferIsFound(t *testing.T) {
	for name, d := range dialects {
		p, next := newPublisher(t, d), 0
		for round := 1; round <= 2; round++ {
			p.sleepUntil(time.Duration(round) * 15 * sec)
			for next < 5*round && p.call(next) {
				next++
			}
		}
		if next != 10 || p.repeated != 1 {
			t.Errorf("%s: %d readings confirmed, and %d repeats found", name, next, p.repeated)
		}
	}
}

func TestClientThatRetriesIsFound(t *testing.T) {
	for name, d := range dialects {
		for _, reconnects := range []bool{false, true} {
			p, retries := newPublisher(t, d), 0
			for reading := 1; reading <= 8; reading++ {
				p.sleepUntil(time.Duration(reading) * 10 * sec)
				if !p.call(reading) {
					retries++
					if reconnects {
						p.reconnect(t)
					}
					if !p.call(reading) {
						t.Fatalf("%s: the repeat was held too", name)
					}
				}
				if (p.repeated > 0) != (retries >= minRepeats) {
					t.Errorf("%s: %d of the first %d repeats found", name, p.repeated, retries)
				}
			}
			if retries != 4 || p.repeated != retries {
				t.Errorf("%s, reconnects %v: %d of %d repeats found", name, reconnects, p.repeated, retries)
			}
		}
	}
}

func TestSteadySensorIsTriedOnceAndNeverReported(t *testing.T) {
	const length = 9
	for _, period := range []time.Duration{3 * sec, 10 * sec, 15 * sec} {
		for changes := range 1 << length { // Each bit says whether a reading differs from the one before.
			p, reading := newPublisher(t, dialects["MQTT"]), 0
			for i := range 4 * length {
				reading += changes >> (i % length) & 1
				p.post(reading)
				p.sleepUntil(p.now + period)
			}
			if p.repeated > 0 || p.hastened > trialLength {
				t.Fatalf("every %v, changes %b: %d repeats, %d not held", period, changes, p.repeated, p.hastened)
			}
		}
	}
}

// A sensor without a rhythm can behave like a client that times out, but only by a rare chance.
func TestIrregularSensorIsRarelyReported(t *testing.T) {
	const sensors = 1000
	random, reported := rand.New(rand.NewPCG(1, 2)), 0
	for i := range sensors {
		p, reading := newPublisher(t, dialects["MQTT"]), 0
		for range 100 {
			if random.IntN(sensors) < i {
				reading++
			}
			p.post(reading)
			p.sleepUntil(p.now + time.Duration(random.ExpFloat64()*float64(30*sec)))
		}
		reported += min(p.repeated, 1)
	}
	t.Logf("%d of %d reported", reported, sensors)
	if reported > sensors/100 {
		t.Fail()
	}
}

func TestSourcesAreBounded(t *testing.T) {
	var r Repeats
	for i := range maxSources + 1 {
		if s := r.find(0, sourceKey{topic: uint64(i)}, sec); (s != nil) != (i < maxSources) {
			t.Fatalf("source %d: %+v", i, s)
		}
	}
	r.find(sec, sourceKey{}, sec).observe(sample{at: sec})
	if s := r.find(idleTime, sourceKey{topic: maxSources}, sec); s == nil || len(r.sources) != 2 {
		t.Errorf("%d sources after the idle ones have left", len(r.sources))
	}
	r.find(idleTime, sourceKey{}, 2*sec)
	if len(r.sources) != 1 {
		t.Errorf("%d sources after the window has changed", len(r.sources))
	}

	p := newPublisher(t, dialects["NATS"])
	for i := 1; i <= maxUnanswered+1; i++ {
		p.send(fmt.Sprintf("PUB t%d _INBOX.1 1\r\nx\r\n", i))
		if n := len(p.flow.unanswered); n != min(i, maxUnanswered) {
			t.Fatalf("%d of %d sources await a reply", n, i)
		}
	}
}

// A bridge has one message in flight when the link fails. It sends that again on its next connection, and then its backlog.
func TestRedeliveryAfterAnOutageIsNoRepeat(t *testing.T) {
	for first, want := range map[string]int{"\x32": 1, "\x3a": 0} {
		p := newPublisher(t, dialects["MQTT"])
		p.post(1)
		p.now += 90 * sec
		p.reconnect(t)
		p.publish = func(id byte, payload string) []string { return []string{first + mqttPublish(id, payload)[0][1:]} }
		p.call(1)
		p.publish = mqttPublish
		p.call(2)
		if p.repeated != want {
			t.Errorf("with the first byte %q, %d messages count as repeated", first, p.repeated)
		}
	}
}
