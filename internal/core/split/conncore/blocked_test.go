package conncore

import (
	"errors"
	"strings"
	"testing"
	"time"

	"sheaf/internal/core/split/stream"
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
