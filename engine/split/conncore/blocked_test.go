package conncore

import (
	"errors"
	"strings"
	"testing"
	"time"

	"sheaf/engine/split/hold"
	"sheaf/engine/split/stream"
	"sheaf/parsers/builtin"
)

// A full stream sends its bytes at once, even if they end inside a message. If the rest waited for its window, no ping
// would fit in, and the broker would drop the client.
func TestTheRestOfABlockedWriteWaitsForOneKeepalive(t *testing.T) {
	for name, firstWrite := range map[string]func(room int) int{
		"the write that fills the stream": func(int) int { return 0 },
		"the write after it":              func(room int) int { return room },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 5*time.Minute)
			w.act("client", []string{"sends", "CONNECT"})
			w.runUntil(start + delay)
			w.act("broker", []string{"sends", "CONNACK"})
			w.runUntil(start + time.Second)

			client := w.host("client")
			room := stream.InitialWindow - int(client.stream.Written())
			message := "\x30\x62\x00\x01t" + strings.Repeat("x", 95) // This is a PUBLISH of 100 bytes at QoS 0.
			if room%len(message) == 0 {
				t.Fatalf("the stream has room for %d bytes, want a number that ends inside a message", room)
			}
			burst := []byte(strings.Repeat(message, room/len(message)+10))
			received := 0
			w.onRead = func(_ *scriptedHost, b []byte) { received += len(b) }

			cut := firstWrite(room)
			for _, b := range [][]byte{burst[:cut], burst[cut:]} {
				rest, err := client.Write(w.now, b)
				for errors.Is(err, ErrWouldBlock) && w.now < start+2*time.Second {
					w.runUntil(w.now + delay)
					rest, err = client.Write(w.now, rest)
				}
			}

			// The client's keepalive is 8 s.
			w.runUntil(start + 9*time.Second)
			if received != room {
				t.Errorf("the broker has %d bytes after 8 s, want only the first %d", received, room)
			}
			w.runUntil(start + 10*time.Second)
			if received < len(burst) {
				t.Errorf("the broker has %d bytes after 9 s, want all %d", received, len(burst))
			}
		})
	}
}

// A broker can have an idle timeout that no handshake shows, which the client's beats meet. The hub cannot repeat those
// inside a message either. If no beat comes, the rest waits for its window, which costs the fewest packets.
func TestABeatTakesTheRestOfABlockedWriteAlong(t *testing.T) {
	const window = 45 * time.Second
	const interval = 20 * time.Second
	message := "SEND\ndestination:a\n\n" + strings.Repeat("x", 79) + "\x00"

	for _, c := range []struct {
		name       string
		beatsAgain bool
		wait       time.Duration
	}{
		{"with a beat", true, interval},
		{"without one", false, window},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, window)
			settings := Settings{Policy: hold.NewPolicy(hold.Settings{Window: window, ConfirmWindow: window}, builtin.Registry())}
			for i := range w.gateways {
				w.gateways[i].Settings = func() Settings { return settings }
			}
			w.writeAll("client", packets["STOMP"])
			w.runUntil(start + time.Second)
			w.writeAll("broker", packets["CONNECTED"])
			for i := range 3 {
				w.runUntil(start + time.Duration(i+1)*interval)
				w.writeAll("client", packets["EOL"])
			}

			cutAt := start + 61*time.Second
			w.runUntil(cutAt)
			messages := stream.InitialWindow/len(message) + 10
			burst := strings.Repeat(message, messages)
			missing := strings.Count(burst, "x")
			w.onRead = func(_ *scriptedHost, b []byte) { missing -= strings.Count(string(b), "x") }
			w.writeAll("client", burst)

			w.runUntil(cutAt + c.wait - time.Second)
			if missing == 0 {
				t.Errorf("the broker has the whole burst after %v, want its rest to wait for %v", w.now-cutAt, c.wait)
			}
			if c.beatsAgain {
				w.writeAll("client", packets["EOL"])
			}
			w.runUntil(cutAt + c.wait + time.Second)
			if missing != 0 {
				t.Errorf("the broker lacks %d bytes of payload after %v, want none", missing, w.now-cutAt)
			}
		})
	}
}

// writeAll lets a host send the bytes, and waits for up to a second while its stream is full.
func (w *world) writeAll(who, bytes string) {
	h := w.host(who)
	limit := w.now + time.Second
	rest, err := h.Write(w.now, []byte(bytes))
	for errors.Is(err, ErrWouldBlock) && w.now < limit {
		h.deadline = w.now
		w.runUntil(w.now + delay)
		rest, err = h.Write(w.now, rest)
	}
	if err != nil {
		w.t.Fatalf("the %s's write = %v, want no error", who, err)
	}
	h.deadline = w.now
}
