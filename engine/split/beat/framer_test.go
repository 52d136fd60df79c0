package beat

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

var kindNames = [...]string{message: "message", beat: "beat", answer: "answer", last: "last"}

// cut returns the kinds of the units in a host's bytes, which arrive in pieces of the given size.
func cut(text string, isClient bool, size int) string {
	f := newFramer(isClient)
	var kinds []string
	for b := []byte(text); len(b) > 0 && !slices.Contains(kinds, "last"); {
		n, e := f.advance(b[:min(len(b), size)])
		b = b[n:]
		if e.kind != incomplete {
			kinds = append(kinds, kindNames[e.kind])
		}
	}
	return strings.Join(kinds, " ")
}

func TestUnits(t *testing.T) {
	const stompLogin, natsLogin = "STOMP\n\n\x00", "CONNECT {}\r\n"
	for _, c := range []struct{ name, text, want string }{
		{"AMQP: wrong frame end", amqpHeader + "\x03\x00\x01\x00\x00\x00\x01x\x00", "message last"},
		{"AMQP: unknown type", amqpHeader + "\x04\x00\x01\x00\x00\x00\x00\xce", "message last"},
		{"AMQP: heartbeat on a channel", amqpHeader + "\x08\x00\x01\x00\x00\x00\x00\xce", "message last"},
		{"AMQP: short method", amqpHeader + "\x01\x00\x00\x00\x00\x00\x03abc\xce", "message last"},
		{"AMQP: close-ok", amqpHeader + "\x01\x00\x00\x00\x00\x00\x04\x00\x0a\x00\x33\xce", "message last"},
		{"AMQP: empty body", amqpHeader + "\x03\x00\x01\x00\x00\x00\x00\xce" + amqpBeat, "message message beat"},
		{"AMQP 1.0: empty frame on a channel", amqp10Header + "\x00\x00\x00\x08\x02\x00\x00\x01" + amqp10Beat, "message message beat"},
		{"AMQP 1.0: long descriptor", amqp10Header + "\x00\x00\x00\x13\x02\x00\x00\x00\x00\x80\x00", "message last"},
		{"AMQP 1.0: extended header", amqp10Header + "\x00\x00\x00\x0c\x03\x00\x00\x00", "message last"},
		{"AMQP 1.0: short frame", amqp10Header + "\x00\x00\x00\x0a\x02\x00\x00\x00", "message last"},
		{"STOMP: both line ends", stompLogin + "\n\r\n", "message beat beat"},
		{"STOMP: unknown command", stompLogin + "HELLO\n", "message last"},
		{"STOMP: bad length", stompLogin + "SEND\ncontent-length:-1\n", "message last"},
		{"STOMP: longer body", stompLogin + "SEND\ncontent-length:1\n\nab\x00", "message last"},
		{"STOMP: the length holds for one frame", stompLogin + "SEND\ncontent-length:0\n\n\x00SEND\n\nab\x00\n", "message message message beat"},
		{"NATS: any case", natsLogin + "ping\r\nPong\n", "message beat answer"},
		{"NATS: tabs and spaces", natsLogin + "PUB\ta\t2 \r\nab\r\nPING\r\n", "message message beat"},
		{"NATS: longer payload", natsLogin + "PUB a 1\r\nab\r\n", "message last"},
		{"NATS: a length that is cut", natsLogin + "PUB a " + strings.Repeat("0", maxLine) + "\r\n\r\n", "message last"},
		{"NATS: leaf node", natsLogin + "LS+ a\r\n", "message last"},
		{"WebSocket: 16 bits of length", upgrade + "\x82\x7e\x00\x02\x10\x00\x89\x00", "message message beat"},
		{"WebSocket: 64 bits of length", upgrade + "\x82\x7f\x00\x00\x00\x00\x00\x00\x00\x02\x10\x00\x8a\x00", "message message answer"},
		{"WebSocket: negative length", upgrade + "\x82\x7f\x80\x00\x00\x00\x00\x00\x00\x00", "message last"},
		{"WebSocket: longest ping", upgrade + frame(client, opPing, strings.Repeat("x", 125)), "message beat"},
		{"WebSocket: longer ping", upgrade + "\x89\x7e\x00\x7e", "message last"},
		{"WebSocket: fragment of a ping", upgrade + "\x09\x00", "message last"},
		{"MQTT: length of five bytes", upgrade + frame(client, opBinary, "\x10\xff\xff\xff\xff\x01"), "message last"},
	} {
		for _, size := range []int{1, 3, len(c.text)} {
			if got := cut(c.text, true, size); got != c.want {
				t.Errorf("%s, in pieces of %d: units = %q, want %q", c.name, size, got, c.want)
			}
		}
	}
}

func TestLineReaderKeepsTheEnds(t *testing.T) {
	const digits = "0123456789"
	for _, length := range []int{maxLine - 1, maxLine, 2 * maxLine, 100 * maxLine} {
		text := strings.Repeat(digits, length)[:length]
		want := text
		if length >= maxLine {
			want = text[:lineEdge] + "\xff" + text[length-lineEdge+1:]
		}
		for _, size := range []int{1, maxLine, length + 1} {
			var r lineReader
			var line []byte
			for piece := range slices.Chunk([]byte(text+"\n"), size) {
				_, line, _ = r.read(piece)
			}
			if string(line) != want || cap(r.kept) > 8*maxLine {
				t.Errorf("%d bytes in pieces of %d: line = %q in %d bytes, want %q", length, size, line, cap(r.kept), want)
			}
		}
	}
}

// Both gateways must find the same boundaries, although they get the bytes in different pieces.
func FuzzBoundaries(f *testing.F) {
	for _, s := range samples {
		for side := range 2 {
			f.Add([]byte(s.login[side]+s.message[side]+s.beat[side]+s.answer[side]), side == client, uint8(0))
		}
	}
	for _, c := range longMessages {
		f.Add([]byte(c.login[client]+strings.Join(c.burst(rand.New(rand.NewPCG(1, 8)), client), "")), true, uint8(0))
	}
	f.Fuzz(func(t *testing.T, b []byte, isClient bool, step uint8) {
		follow := func(size int) (found []string) {
			f := newFramer(isClient)
			for at := 0; at < len(b); {
				n, e := f.advance(b[at:min(at+size, len(b))])
				at += n
				if f.hasRoom(outer) || f.hasRoom(inner) || e.kind == beat || e.kind == answer {
					if e.kind != beat && e.kind != answer {
						e = event{}
					}
					found = append(found, fmt.Sprint(at, e, f.hasRoom(outer), f.hasRoom(inner), f.cutters[outer].isMidMessage, f.cutters[inner].isMidMessage))
				}
			}
			return found
		}
		if whole, split := follow(len(b)), follow(1+int(step)); fmt.Sprint(whole) != fmt.Sprint(split) {
			t.Errorf("%v in one piece, but %v in several", whole, split)
		}
	})
}
