package conncore

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"
	"time"

	"sheaf/engine/split/stream"
)

func TestSmallMessagesAreNotJoined(t *testing.T) {
	// publish returns an MQTT PUBLISH of the given size, from 131 bytes on, with a random payload.
	random := rand.NewChaCha8([32]byte{})
	publish := func(size int) []byte {
		b := append(binary.AppendUvarint([]byte{0x30}, uint64(size-3)), "\x00\x01t"...)
		payload := make([]byte, size-len(b))
		random.Read(payload)
		return append(b, payload...)
	}

	for _, c := range []struct {
		size int
		want bool
	}{{200, false}, {stream.MinJoinedMessage - 1, false}, {stream.MinJoinedMessage, true}} {
		w := newWorld(t, 0)
		w.act("client", []string{"sends", "CONNECT"})
		w.runUntil(start + delay)
		w.act("broker", []string{"sends", "CONNACK"})
		w.onRead = func(*scriptedHost, []byte) {}
		client := w.host("client")
		write := func(messages int) {
			var b []byte
			for range messages {
				b = append(b, publish(c.size)...)
			}
			if _, err := client.Write(w.now, b); err != nil {
				t.Fatal(err)
			}
		}
		write(1) // This message follows the CONNECT, which is small.
		w.runUntil(start + time.Second)

		write(1 + 6*stream.MaxSegment/c.size)
		session := client.link.Session
		session.SetMayJoin(true)
		isJoined := false
		for client.stream.Unsent() > 0 {
			isJoined = len(session.Next(nil, w.now, 99, false)) > 2*stream.MaxSegment || isJoined
		}
		if isJoined != c.want {
			t.Errorf("messages of %d bytes are joined: %v, want %v", c.size, isJoined, c.want)
		}
	}
}
