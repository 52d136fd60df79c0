package beat

import (
	"math/rand/v2"
	"testing"
	"time"
)

const (
	client, server = 0, 1
	tick           = 100 * time.Millisecond

	upgrade, upgraded = "GET / HTTP/1.1\r\nHost: a\r\n\r\n", "HTTP/1.1 101 OK\r\nUpgrade: websocket\r\n\r\n"
	connect, connack  = "\x10\x02ab", "\x20\x02\x00\x00"
)

func frame(side int, opcode byte, payload string) string {
	return string(appendFrame(nil, opcode, payload, side == client))
}

// A sample has what the hosts of a protocol send. The messages contain what looks like a beat.
type sample struct {
	login, message [2]string
	beat, answer   [2]string // These are indexed by the sender.
}

var samples = map[string]sample{
	"amqp": {
		login:   [2]string{amqpHeader, "\x01\x00\x00\x00\x00\x00\x04\x00\x0a\x00\x0a\xce"},
		message: both("\x03\x00\x01\x00\x00\x00\x08" + amqpBeat + "\xce"),
		beat:    both(amqpBeat),
	},
	"amqp10": {
		login:   both(amqp10SASLHeader + amqp10Header),
		message: both("\x00\x00\x00\x17\x02\x00\x00\x00\x00\x53\x14\xc0\x02\x01\x43" + amqp10Beat),
		beat:    both(amqp10Beat),
	},
	"stomp": {
		login:   [2]string{"CONNECT\r\nheart-beat:10000,10000\r\n\r\n\x00", "CONNECTED\nheart-beat:10000,10000\n\n\x00\n"},
		message: [2]string{"SEND\ncontent-length:3\ncontent-length:1\n\n\n\x00\n\x00", "MESSAGE\na:b\n\n\n\n\x00\n"},
		beat:    both("\n"),
	},
	"nats": {
		login:   [2]string{"CONNECT {}\r\n", "INFO {}\r\n"},
		message: [2]string{"pub a 6\r\nPING\r\n\r\n", "HMSG a 1 b 2 8\r\n\r\nPONG\r\n\r\n"},
		beat:    both(natsPing), answer: both(natsAnswer),
	},
	"mqtt in websocket": {
		login: [2]string{upgrade + frame(client, 2, connect), upgraded + frame(server, 2, connack)},
		message: [2]string{
			frame(client, 2, "\x30\x02") + frame(client, 2, mqttPing),
			"\x02\x02\x30\x02" + frame(server, 0, mqttAnswer),
		},
		beat:   [2]string{client: frame(client, 2, mqttPing)},
		answer: [2]string{server: frame(server, 2, mqttAnswer)},
	},
	"stomp in websocket": {
		login:   [2]string{upgrade + frame(client, 1, "STOMP\n\n\x00"), upgraded + frame(server, 1, "CONNECTED\n\n\x00")},
		message: [2]string{frame(client, 1, "SEND\n") + frame(client, 1, "\n") + frame(client, 1, "\x00"), frame(server, 1, "MESSAGE\n\n\x00\n")},
		beat:    [2]string{frame(client, 1, "\n"), frame(server, 1, "\n")},
	},
	"websocket": {
		login:   [2]string{upgrade, upgraded},
		message: [2]string{frame(client, 1, "{}"), frame(server, 1, "[]")},
		beat:    [2]string{frame(client, opPing, ""), frame(server, opPing, "")},
		answer:  [2]string{frame(client, opPong, ""), frame(server, opPong, "")},
	},
}

func both(s string) [2]string { return [2]string{s, s} }

// A pair is two gateways with a link of no delay, and two hosts that answer pings.
type pair struct {
	sample
	now    time.Duration
	ends   [2]end
	random *rand.Rand // random is set if the bytes are split.
	isCut  bool
}

type end struct {
	*Conn
	link     []byte // link has what is on its way to this end.
	crossed  int    // crossed counts the bytes that have left it.
	isFrozen bool
	isBusy   bool // isBusy is set while the host is inside a message.

	load      Load
	heartbeat time.Duration
	isBroken  bool
	reasons   [Reasons]int
	// lacksFlag hides the gateway's flags, as if it could take heartbeats out inside a message, and had nothing to offer.
	lacksFlag bool
	// answersLast makes the host answer only the latest of the pings that it reads together.
	answersLast bool
	// answersFirst makes it answer only the first of those, as libwebsockets does.
	answersFirst bool
	// ignoresPayload makes the host answer every WebSocket ping with an empty pong.
	ignoresPayload bool

	reader                   framer // reader is the host's.
	got, unread              []byte
	gotAt, longest           time.Duration
	beats, answers, messages int
	owes, tokens             []string
}

func (e *end) Heartbeat() time.Duration      { return e.heartbeat }
func (*end) Vouches(_, _ time.Duration) bool { return true }
func (e *end) Crossed(r Reason)              { e.reasons[r]++ }

func (e *end) hint() uint16 {
	if e.lacksFlag {
		return e.Hint() &^ (hintFlag | hintFlag<<8)
	}
	return e.Hint()
}

func newPair(s sample) *pair {
	p := &pair{sample: s, now: time.Hour}
	for side := range p.ends {
		e := &p.ends[side]
		*e = end{Conn: New(p.now, side == client, e, &e.load), heartbeat: Never, reader: newFramer(side != client), gotAt: p.now}
	}
	p.send(client, s.login[client])
	p.send(server, s.login[server])
	p.wait(tick)
	return p
}

func (p *pair) piece(b []byte) []byte {
	if p.random == nil {
		return b
	}
	return b[:1+p.random.IntN(len(b))]
}

func (p *pair) send(side int, text string) {
	e, other := &p.ends[side], &p.ends[1-side]
	for b := []byte(text); len(b) > 0; {
		piece := p.piece(b)
		b = b[len(piece):]
		for len(piece) > 0 {
			r := e.FromHost(p.now, piece)
			piece = r.Rest
			other.link = append(other.link, r.Cross...)
			e.crossed += len(r.Cross)
			e.isBroken = e.isBroken || r.Outcome == Broken
			if r.Outcome == Taken || r.Outcome == Crosses {
				e.Conn.load.Add(p.now, 0)
			}
		}
	}
}

func (p *pair) wait(d time.Duration) {
	for end := p.now + d; p.now < end; p.now += tick {
		for _, side := range []int{client, server, client, server} {
			p.step(side)
		}
	}
}

func (p *pair) step(side int) {
	e := &p.ends[side]
	if !p.isCut {
		e.SetHint(p.now, p.ends[1-side].hint())
	}
	if p.now >= e.Deadline() {
		e.Tick(p.now)
	}
	for {
		b := p.piece(make([]byte, 50))
		n, _ := e.Insert(p.now, b, true)
		if n == 0 && (p.isCut || len(e.link) == 0) {
			break
		}
		if n == 0 {
			n = copy(b, e.link[:e.ToHost(p.now, e.link[:min(len(b), len(e.link))])])
			e.link = e.link[n:]
		}
		e.got, e.unread = append(e.got, b[:n]...), append(e.unread, b[:n]...)
		e.longest, e.gotAt = max(e.longest, p.now-e.gotAt), p.now
	}
	for len(e.unread) > 0 && !e.isFrozen {
		n, event := e.reader.advance(e.unread)
		e.unread = e.unread[n:]
		switch {
		case event.kind == beat && event.isWhole:
			e.beats++
			e.tokens = append(e.tokens, event.token)
			reply := p.answer[side]
			if event.token != "" && !e.ignoresPayload {
				reply = frame(side, opPong, event.token)
			}
			e.owes = append(e.owes, reply)
		case event.kind == answer:
			e.answers++
		case event.kind == message:
			e.messages++
		}
	}
	if e.answersLast && len(e.owes) > 1 {
		e.owes = e.owes[len(e.owes)-1:]
	}
	if e.answersFirst && len(e.owes) > 1 {
		e.owes = e.owes[:1]
	}
	for ; len(e.owes) > 0 && !e.isBusy; e.owes = e.owes[1:] {
		p.send(side, e.owes[0])
	}
}

// idle lets the hosts send so many beats, 10 s apart, and returns how many bytes have crossed meanwhile.
func (p *pair) idle(beats int) int {
	before := p.ends[client].crossed + p.ends[server].crossed
	for range beats {
		p.wait(10*time.Second - tick)
		for side, e := range p.ends {
			if !e.isFrozen {
				p.send(side, p.beat[side])
			}
		}
		p.wait(tick)
	}
	return p.ends[client].crossed + p.ends[server].crossed - before
}

func forSamples(t *testing.T, f func(*testing.T, *pair)) {
	for name, s := range samples {
		t.Run(name, func(t *testing.T) { f(t, newPair(s)) })
	}
}
