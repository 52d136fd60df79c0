package conncore

import (
	"strings"
	"testing"
	"time"

	"sheaf/engine/split/beat"
)

const (
	upgrade    = "GET / HTTP/1.1\r\n\r\n"
	upgraded   = "HTTP/1.1 101 OK\r\n\r\n"
	compressed = "HTTP/1.1 101 OK\r\nSec-WebSocket-Extensions: permessage-deflate\r\n\r\n"
)

// An exchange is what the hosts send first, and then every 20 s.
type exchange struct{ login, accept, request, reply string }

// run returns a world in which the hosts have repeated the exchange ten times.
func (x exchange) run(t *testing.T) *world {
	w := newWorld(t, 0)
	w.onRead = func(*scriptedHost, []byte) {}
	send := func(name, text string, pause time.Duration) {
		h := w.host(name)
		if _, err := h.Write(w.now, []byte(text)); err != nil {
			t.Fatal(err)
		}
		h.deadline = w.now
		w.runUntil(w.now + pause)
	}

	send("client", x.login, 2*delay)
	send("broker", x.accept, 20*time.Second)
	for range 10 {
		send("client", x.request, 2*delay)
		send("broker", x.reply, 20*time.Second-2*delay)
	}
	return w
}

func TestBothGatewaysCountHiddenKeepalives(t *testing.T) {
	hello := packets["HELLO"]
	record := func(length int) string { return "\x17\x03\x03" + strings.Repeat("x", length-3) }
	deflated := func(length int) string { return "\xc2" + string(rune(length-2)) + strings.Repeat("x", length-2) }
	for name, c := range map[string]struct {
		exchange
		want [beat.Reasons]uint64
	}{
		"a ping in TLS":             {exchange{hello, hello, record(24), record(24)}, [beat.Reasons]uint64{beat.TLS: 9}},
		"the longest":               {exchange{hello, hello, "", record(maxEncryptedBeat)}, [beat.Reasons]uint64{beat.TLS: 9}},
		"a message in TLS":          {exchange{hello, hello, record(maxEncryptedBeat + 1), record(24)}, [beat.Reasons]uint64{}},
		"an unknown protocol":       {exchange{"hi", "hi", "?", "!"}, [beat.Reasons]uint64{}},
		"a compressed heartbeat":    {exchange{upgrade, compressed, "", deflated(maxCompressedBeat)}, [beat.Reasons]uint64{beat.Compression: 9}},
		"a compressed message":      {exchange{upgrade, compressed, "", deflated(maxCompressedBeat + 1)}, [beat.Reasons]uint64{}},
		"a short message":           {exchange{upgrade, upgraded, "", "\x81\x012"}, [beat.Reasons]uint64{}},
		"a pong beside compression": {exchange{upgrade, compressed, "", "\x8a\x00"}, [beat.Reasons]uint64{beat.First: 3}},
	} {
		w := c.run(t)
		for side := range w.gateways {
			if got := w.gateways[side].Counts.Crossed; got != c.want {
				t.Errorf("%s: gateway %d counted the reasons %v, want %v", name, side, got, c.want)
			}
		}
	}
}

func TestFarGatewayEstimatesTheLocalKeepalives(t *testing.T) {
	w := exchange{login: upgrade, accept: upgraded, request: "\x8a\x80abcd"}.run(t)
	site, hub := &w.gateways[0], &w.gateways[1]
	if taken, assumed := site.Counts.PingsAnswered, hub.Counts.PingsAssumed; taken != 7 || assumed < 5 || assumed > taken {
		t.Errorf("of 10 pongs, the site took %d and the hub assumed %d, want 7 and 5 to 7", taken, assumed)
	}
}
