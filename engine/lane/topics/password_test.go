package topics

import (
	"slices"
	"strings"
	"testing"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/aggregate/seal/sealtest"
	"sheaf/parsers"
)

// The digits at the end of the user name look like the start of a PUBLISH, whose topic is the password. The longer
// password makes that message complete.
var passwords = []string{"made-up-word-of-mine", strings.Repeat("made-up-", 6)}

func loginWith(password string) []byte {
	body := "\x00\x04MQTT\x04\xc2\x00\x3c\x00\x05meter\x00\x08sensor02\x00" + string(rune(len(password))) + password
	return append([]byte{0x10, byte(len(body))}, body...)
}

// arrivals lists the orders in which the three pieces of a login arrive.
var arrivals = [][]int{{0, 2, 1}, {1, 2, 0}, {2, 0, 1}, {1, 0, 2}, {0, 2}, {2}, {0, 1, 2, 2}}

// eachDivision calls try with a login in three pieces, of which the last may also hold the first message.
func eachDivision(try func(pieces [][]byte, order []int)) {
	for _, password := range passwords {
		login := loginWith(password)
		for _, b := range [][]byte{login, slices.Concat(login, codectest.Publish("plant/1", "21.5", 0))} {
			userEnd := len(login) - len(password) - 2
			for cut := userEnd - 5; cut <= userEnd+2; cut++ {
				for _, order := range arrivals {
					try([][]byte{b[:12], b[12:cut], b[cut:]}, order)
				}
			}
		}
	}
}

// later holds the messages that follow each login. A guessed message may hide the first few.
var later = slices.Repeat([][]byte{codectest.Publish("plant/1", strings.Repeat("21.5 ", 10), 0)}, 4)

func wantOnlyTheTopic(t *testing.T, site, hub *end, pieces [][]byte, order []int) {
	t.Helper()
	sent, received := sentAndReceived(site, hub)
	if len(sent) != 1 || len(received) != 1 || sent["plant/1"] == 0 || received["plant/1"] == 0 {
		t.Fatalf("%q in the order %v: the sender lists %v and the receiver %v, want only plant/1", pieces, order, sent, received)
	}
}

func TestLatePieceOfALoginIsNoTopic(t *testing.T) {
	eachDivision(func(pieces [][]byte, order []int) {
		site, hub := newEnd(t, aggregate.Config{}), newEnd(t, aggregate.Config{})
		site.send(t, hub, codectest.Segment{Flags: parsers.FlagSYN, Seq: 1<<32 - 1}.Packet())

		c := newClient(0)
		packets := [][]byte{c.write(pieces[0]), c.write(pieces[1]), c.write(pieces[2])}
		for _, i := range order {
			site.send(t, hub, packets[i])
		}
		for _, message := range later {
			site.send(t, hub, c.write(message))
		}
		wantOnlyTheTopic(t, site, hub, pieces, order)
	})
}

func TestLatePieceOfADecryptedLoginIsNoTopic(t *testing.T) {
	eachDivision(func(pieces [][]byte, order []int) {
		conn := sealtest.New(seal.Suite(0x1301), 1, func(int) int { return 0 })
		log := new(sealtest.Log)
		log.Add(conn.Random, conn.Secrets, 0)
		site := newEnd(t, aggregate.Config{TLS: seal.NewTable(seal.Config{Served: sealtest.Served, Secrets: log}, 10)})
		hub := newEnd(t, aggregate.Config{TLS: seal.NewTable(seal.Config{Served: sealtest.Served}, 10)})
		pass := func(segments ...sealtest.Segment) {
			for _, s := range segments {
				packet := codectest.Segment{Down: s.Side == sealtest.Server, Seq: s.Seq, Flags: s.Flags, Payload: s.Payload}.Packet()
				if s.Side == sealtest.Server {
					hub.send(t, site, packet)
				} else {
					site.send(t, hub, packet)
				}
			}
		}
		record := func(b []byte) sealtest.Segment {
			conn.Data(sealtest.Client, b)
			return conn.Segments(false, false)[0]
		}

		conn.Handshake()
		pass(conn.Segments(true, false)...)
		if order[0] == 2 { // A gateway does not find the keys of a connection whose first two records are missing.
			pass(record([]byte{0xc0, 0}))
		}
		records := []sealtest.Segment{record(pieces[0]), record(pieces[1]), record(pieces[2])}
		for _, i := range order {
			pass(records[i])
		}
		for _, message := range later {
			pass(record(message))
		}
		wantOnlyTheTopic(t, site, hub, pieces, order)
	})
}

// The gateway has started in the middle of a login, or has too many flows to follow it.
func TestEndOfALoginIsNoTopic(t *testing.T) {
	for _, flows := range []int{0, 3000} {
		site, hub := newEnd(t, aggregate.Config{Compression: -1}), newEnd(t, aggregate.Config{})
		for i := range flows + 1 {
			site.send(t, hub, newClient(i).write(later[0]))
		}
		for _, password := range passwords {
			login := loginWith(password)
			for cut := len(login) - len(password) - 8; cut < len(login); cut++ {
				// A client need not wait for the answer. Its first message can then look like a body after the password.
				for _, next := range [][]byte{nil, codectest.Publish("plant/1", "21.5", 0), later[0]} {
					flows++
					site.send(t, hub, newClient(flows).write(slices.Concat(login[cut:], next)))
				}
			}
		}
		wantOnlyTheTopic(t, site, hub, nil, nil)
	}
}
