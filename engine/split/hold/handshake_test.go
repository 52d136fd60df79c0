package hold

import (
	"slices"
	"strings"
	"testing"

	"sheaf/parsers"
)

const (
	upgrade       = "GET /mqtt HTTP/1.1\r\nUpgrade: websocket\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n"
	upgraded      = "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n\r\n"
	connect5      = "\x10\x0f\x00\x04MQTT\x05\x02\x00\x3c\x00\x00\x02id"
	framedConnack = "\x82\x04\x20\x02\x00\x00"
	header10      = "AMQP\x00\x01\x00\x00"
	sasl10        = "AMQP\x03\x01\x00\x00"
)

func masked(payload string) string {
	return string(parsers.Mask([]byte{0x82, 0x80 | byte(len(payload)), 1, 2, 3, 4}, []byte(payload), 0x01020304, 0))
}

func tuneOK(heartbeat string) string {
	return "\x01\x00\x00\x00\x00\x00\x0c\x00\x0a\x00\x1f\x07\xff\x00\x02\x00\x00" + heartbeat + "\xce"
}

func open10(timeout string) string {
	fields := "\x05\xa1\x01c\x40\x40\x40" + timeout
	return string([]byte{0, 0, 0, byte(13 + len(fields)), 2, 0, 0, 0, 0, 0x53, 0x10, 0xc0, byte(len(fields))}) + fields
}

var handshakes = map[string]struct {
	turns []string // The hosts take turns, and the client begins.
	want  silenceLimits
}{
	"WebSocket":               {[]string{upgrade, upgraded, masked(connect), framedConnack}, silenceLimits{client: SilenceLimit{60 * sec, 90 * sec}}},
	"a CONNECT in two frames": {[]string{upgrade, upgraded + "\x89\x01x", masked(connect[:11]) + masked(connect[11:]), framedConnack}, silenceLimits{client: SilenceLimit{60 * sec, 90 * sec}}},
	"the broker's keepalive after an AUTH": {
		[]string{upgrade, upgraded, masked(connect5), "\x82\x0a\xf0\x00\x20\x06\x00\x00\x03\x13\x00\x0a"}, silenceLimits{client: SilenceLimit{10 * sec, 15 * sec}},
	},
	"AMQP":                    {[]string{"AMQP\x00\x00\x09\x01", "", tuneOK("\x00\x3c")}, silenceLimits{SilenceLimit{30 * sec, 90 * sec}, SilenceLimit{30 * sec, 60 * sec}}},
	"AMQP without heartbeats": {turns: []string{"AMQP\x00\x00\x09\x01", "", tuneOK("\x00\x00")}},
	"AMQP 1.0":                {[]string{header10 + open10("\x40"), header10 + open10("\x70\x00\x00\x75\x30")}, silenceLimits{client: SilenceLimit{15 * sec, 30 * sec}}},
	"AMQP 1.0 after SASL":     {[]string{sasl10, sasl10, header10 + open10("\x52\xc8"), header10 + open10("\x43")}, silenceLimits{server: SilenceLimit{sec / 10, sec / 5}}},
	"STOMP": {
		[]string{"CONNECT\nheart-beat:4000, 20000\n\n\x00", "CONNECTED\nheart-beat:1000,10000\n\n\x00"}, silenceLimits{SilenceLimit{5 * sec, 10 * sec}, SilenceLimit{10 * sec, 20 * sec}},
	},
	"STOMP in WebSocket": {
		[]string{upgrade, upgraded, masked("CONNECT\nheart-beat:4000,0\n\n\x00"), "\x81\x1eCONNECTED\nheart-beat:0,4000\n\n\x00"},
		silenceLimits{client: SilenceLimit{2 * sec, 4 * sec}},
	},
	"AMQP in WebSocket": {
		[]string{upgrade, upgraded, masked("AMQP\x00\x00\x09\x01" + tuneOK("\x00\x3c"))}, silenceLimits{SilenceLimit{30 * sec, 90 * sec}, SilenceLimit{30 * sec, 60 * sec}},
	},
	"JSON in WebSocket":         {turns: []string{upgrade, upgraded, masked("{}")}},
	"STOMP without heart-beats": {turns: []string{"STOMP\nheart-beat:4000,4000\n\n\x00", "CONNECTED\n\n\x00"}},
	"MQTT":                      {turns: []string{connect}},
	"NATS":                      {turns: []string{"", "INFO {}\r\n"}},
	"HTTP":                      {turns: []string{"GET / HTTP/1.1\r\nHost: a\r\n\r\n"}},
}

// follow gives the turns to the Handshake of each host, in writes of at most size bytes.
func follow(size int, turns ...string) (got silenceLimits, kept int) {
	var hosts [2]Handshake
	for i, turn := range turns {
		for b := range slices.Chunk([]byte(turn), size) {
			hosts[i%2].Sent(b)
			hosts[1-i%2].Received(b)
		}
	}
	return silenceLimits{hosts[0].Limit(), hosts[1].Limit()}, len(hosts[0].client) + len(hosts[0].server)
}

func TestLimits(t *testing.T) {
	for name, test := range handshakes {
		for _, size := range []int{1, 7, maxHandshakeBytes} {
			if got, kept := follow(size, test.turns...); got != test.want || kept > 0 {
				t.Errorf("%s, in writes of %d bytes: %v, and %d bytes are kept", name, size, got, kept)
			}
		}
	}
}

func TestIsRead(t *testing.T) {
	for text, want := range map[string]bool{
		"AMQP\x00\x00\x09\x01" + tuneOK("\x00\x00"):        true,
		"AMQP\x00\x00\x09\x01":                             false,
		"AMQP\x00\x00\x09\x01" + strings.Repeat("\x07", 8): false,
		connect: false,
	} {
		var h Handshake
		h.Sent([]byte(text))
		if got := h.IsRead(); got != want {
			t.Errorf("after %q, IsRead is %v, want %v", text, got, want)
		}
	}
}

func TestBounds(t *testing.T) {
	header, end := "AMQP\x00\x00\x09\x01", tuneOK("\x00\x3c")
	for size, bound := range map[int]int{1: maxHandshakeWrites, 1000: maxHandshakeBytes} {
		for _, length := range []int{bound, bound + 1} {
			n := length - len(header) - len(end) - 8
			filler := string([]byte{3, 0, 1, 0, 0, byte(n >> 8), byte(n)}) + strings.Repeat("x", n) + "\xce"
			if got, kept := follow(size, header+filler+end); (got != silenceLimits{}) != (length == bound) || kept > 0 {
				t.Errorf("%d bytes in writes of %d: %v, and %d bytes are kept", length, size, got, kept)
			}
		}
	}
}

func FuzzHandshake(f *testing.F) {
	for _, test := range handshakes {
		var turns [4]string
		copy(turns[:], test.turns)
		f.Add(turns[0]+turns[2], turns[1]+turns[3])
	}
	f.Fuzz(func(t *testing.T, client, server string) {
		got, kept := follow(100, client, server)
		for _, l := range []SilenceLimit{got.client, got.server} {
			if l.Interval < 0 || l.Timeout < l.Interval || kept > 2*maxHandshakeBytes {
				t.Fatalf("%v, and %d bytes are kept", got, kept)
			}
		}
	})
}
