package conncore

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

// A barrierProtocol has pings whose answers confirm the earlier messages. Its units are indexed by their sender's side.
type barrierProtocol struct {
	login, message, ping [2]string
	// next returns the length of the unit at the start of b, or 0 if it is incomplete. A ping also has a pong.
	next func(b []byte, side int) (n int, pong string, isPong bool)
}

var barrierProtocols = map[string]barrierProtocol{
	"nats": {
		login:   [2]string{"CONNECT {}\r\n", "INFO {}\r\n"},
		message: [2]string{"SUB a 1\r\n", "+OK\r\n"},
		ping:    [2]string{"PING\r\n", "PING\r\n"},
		next: func(b []byte, _ int) (n int, pong string, isPong bool) {
			n = bytes.IndexByte(b, '\n') + 1
			if string(b[:n]) == "PING\r\n" {
				pong = "PONG\r\n"
			}
			return n, pong, string(b[:n]) == "PONG\r\n"
		},
	},
	"websocket": {
		login:   [2]string{"GET / HTTP/1.1\r\n\r\n", "HTTP/1.1 101 OK\r\n\r\n"},
		message: [2]string{"\x81\x82\x00\x00\x00\x00{}", "\x81\x02[]"},
		ping:    [2]string{"\x89\x80\x01\x02\x03\x04", "\x89\x00"},
		next:    nextWebSocketUnit,
	},
}

// nextWebSocketUnit reads the upgrade or a short frame for the host at a side.
func nextWebSocketUnit(b []byte, side int) (n int, pong string, isPong bool) {
	if b[0] < 0x80 {
		if end := bytes.Index(b, []byte("\r\n\r\n")); end >= 0 {
			return end + 4, "", false
		}
		return 0, "", false
	}
	start := 2 + 4*side // The server gets masked frames.
	if len(b) < 2 || len(b) < start+int(b[1]&0x7f) {
		return 0, "", false
	}
	payload := bytes.Clone(b[start : start+int(b[1]&0x7f)])
	header := []byte{0x8a, 0x80 | byte(len(payload)), 0, 0, 0, 0}
	if side == 1 {
		header = []byte{0x8a, byte(len(payload))}
		for i := range payload {
			payload[i] ^= b[2+i%4]
		}
	}
	if b[0] == 0x89 {
		pong = string(header) + string(payload)
	}
	return start + len(payload), pong, b[0] == 0x8a
}

// A flusher is a host that matches pongs to its pings by their order.
type flusher struct {
	*scriptedHost
	isFrozen       bool
	unread, unsent []byte
	sent, read     int   // These count messages, of which the login is the first.
	barriers       []int // barriers has, for each unanswered ping, the number of messages before it.
}

// A barrierWorld has two flushers, whose bytes arrive in random pieces.
type barrierWorld struct {
	*world
	barrierProtocol
	random   *rand.Rand
	flushers [2]flusher
}

func (w *barrierWorld) write(side int, text string) {
	f := &w.flushers[side]
	f.unsent = append(f.unsent, text...)
}

func (w *barrierWorld) sendMessage(side int) {
	w.flushers[side].sent++
	w.write(side, w.message[side])
}

func (w *barrierWorld) sendPing(side int) {
	f := &w.flushers[side]
	f.barriers = append(f.barriers, f.sent)
	w.write(side, w.ping[side])
}

// run lets a host read, answer and send. It sometimes leaves a part of its bytes for the next call.
func (w *barrierWorld) run(side int) {
	f, other := &w.flushers[side], &w.flushers[1-side]
	for !f.isFrozen && len(f.unread) > 0 {
		n, pong, isPong := w.next(f.unread, side)
		if n == 0 {
			break
		}
		f.unread = f.unread[n:]
		switch {
		case pong != "":
			w.write(side, pong)
		case !isPong:
			f.read++
		case len(f.barriers) == 0:
			w.t.Fatalf("%v: host %d got a pong, want none without a ping", w.now-start, side)
		case other.read < f.barriers[0]:
			w.t.Fatalf("%v: host %d got a pong when %d messages had arrived, want %d", w.now-start, side, other.read, f.barriers[0])
		default:
			f.barriers = f.barriers[1:]
		}
	}

	n := len(f.unsent)
	if n > 0 && w.random.IntN(4) == 0 {
		n = w.random.IntN(n)
	}
	if f.isFrozen || n == 0 {
		return
	}
	if _, err := f.Write(w.now, f.unsent[:n]); err != nil {
		w.t.Fatalf("host %d could not write: %v", side, err)
	}
	f.unsent = f.unsent[n:]
	f.deadline = w.now
}

// newEpoch loses all frames on the link.
func (w *world) newEpoch() {
	for i := range w.gateways {
		g := &w.gateways[i]
		g.written, g.decoded, g.owesAnswer, g.arriving = 0, 0, false, nil
		g.Session.Resume(w.now)
	}
}

// disturb does one thing at random.
func (w *barrierWorld) disturb() {
	side := w.random.IntN(2)
	switch w.random.IntN(7) {
	case 0, 1:
		w.sendMessage(side)
	case 2:
		w.sendPing(side)
	case 3:
		w.sendMessage(side)
		w.sendPing(side)
	case 4:
		w.newEpoch()
	case 5:
		w.isDown = true
	case 6:
		w.flushers[side].isFrozen = true
	}
}

// A pong must never confirm a message that has not arrived, whatever the hosts and the link do. Every ping must get its pong.
func TestPongsConfirmOnlyWhatHasArrived(t *testing.T) {
	const step, pingEvery, steps = 50 * time.Millisecond, 80, 8000
	for name, protocol := range barrierProtocols {
		var answeredLocally uint64
		for seed := range uint64(40) {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				w := &barrierWorld{world: newWorld(t, 0), barrierProtocol: protocol, random: rand.New(rand.NewPCG(seed, 1))}
				w.onRead = func(h *scriptedHost, b []byte) {
					f := &w.flushers[h.side]
					f.unread = append(f.unread, b...)
				}
				w.flushers[0].scriptedHost = w.host("client")
				w.runUntil(w.now + time.Second)
				w.flushers[1].scriptedHost = w.host("broker")
				for side := range w.flushers {
					w.flushers[side].sent++
					w.write(side, w.login[side])
				}

				for i := range steps + 200 {
					// Most disturbances fall just before a timer's ping, where a wrong answer is most likely.
					isNearPing := i%pingEvery >= pingEvery-4
					if i < steps && (w.random.IntN(400) == 0 || (isNearPing && w.random.IntN(16) == 0)) {
						w.disturb()
					}
					if i >= steps || w.random.IntN(150) == 0 {
						w.isDown, w.flushers[0].isFrozen, w.flushers[1].isFrozen = false, false, false
					}
					for side := range w.flushers {
						if i > 0 && i <= steps && i%pingEvery == 0 && !w.flushers[side].isFrozen {
							w.sendPing(side)
						}
						w.run(side)
					}
					w.runUntil(w.now + step)
				}

				for side, f := range w.flushers {
					if sent := w.flushers[1-side].sent; f.read != sent || len(f.barriers) != 0 {
						t.Errorf("host %d has %d of %d messages and %d unanswered pings, want all and none", side, f.read, sent, len(f.barriers))
					}
					answeredLocally += w.gateways[side].Counts.PingsAnswered
				}
			})
		}
		if answeredLocally < 2000 {
			t.Errorf("%s: %d pings were answered locally, want at least 2000 for the test to mean anything", name, answeredLocally)
		}
	}
}
