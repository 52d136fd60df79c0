package dialogue

import (
	"strings"
	"testing"
)

const (
	hello         = "\x16\x03\x01\x00\x04\x01\x00\x00\x00"
	connectPacket = "\x10\x0c\x00\x04MQTT\x04\x02\x00\x3c\x00\x00"
	publish       = "\x30\x04\x00\x01tx"
)

var greetings = map[string]Greeting{
	hello:         GreetingHello,
	hello + hello: GreetingHello,
	connectPacket: GreetingLogin,
	"\x10\x0e\x00\x06MQIsdp\x03\x02\x00\x3c\x00\x00":                   GreetingLogin,
	"\x10\x80\x01\x00\x04MQTT" + strings.Repeat("x", 122):              GreetingLogin,
	"AMQP\x00\x00\x09\x01":                                             GreetingHello,
	"GET /mqtt HTTP/1.1\r\nHost: broker\r\nUpgrade: websocket\r\n\r\n": GreetingHello,
	"GET / HTTP/1.1\nupgrade:WebSocket\nHost: broker\n\n":              GreetingHello,
	"CONNECT\naccept-version:1.2\n\n\x00\n":                            GreetingLogin,
	"STOMP\r\n\r\n\x00":                                                GreetingLogin,
}

func TestGreetings(t *testing.T) {
	const earlyData = "\x17\x03\x03\x00\x20"
	for text, want := range greetings {
		for n := 1; n <= len(text); n++ {
			if got := GreetingOf([]byte(text[:n])); got != want {
				t.Errorf("%q is %d, want %d", text[:n], got, want)
			}
		}
		for _, more := range []string{publish, earlyData} {
			if got := GreetingOf([]byte(text + more)); got != GreetingPipelined {
				t.Errorf("%q is %d, want it pipelined", text+more, got)
			}
		}
	}
	for _, text := range []string{publish, "*1\r\n$4\r\nPING\r\n", "POST / HTTP/1.1\r\n\r\n", "CONNECT {}\r\n", "\x10\x02hi", "\x10\xff\xff\xff\xff\x01", "\x16\x09\x09\x00\x04abcd", "\x16\x03\x01\x00\x0d\x00"} {
		if got := GreetingOf([]byte(text)); got != GreetingOpaque {
			t.Errorf("%q is %d, want it opaque", text, got)
		}
	}
}

func TestUnfinishedGreetings(t *testing.T) {
	for _, text := range []string{
		hello,
		"\x16\x03\x01\x00\x05\x01\x00\x00\x05a" + "\x16\x03\x01\x00\x04bcde", // One hello has two records.
		connectPacket,
		"\x10\x80\x01\x00\x04MQTT" + strings.Repeat("x", 122),
		"AMQP\x00\x00\x09\x01",
		"GET /mqtt HTTP/1.1\r\nUpgrade: websocket\r\nHost: broker\r\n\r\n",
		"GET /update HTTP/1.1\r\nHost: broker\r\n\r\n",
		"STOMP\r\n\r\n\x00",
	} {
		longer := text + publish
		for n := range len(longer) + 1 {
			if got, want := IsUnfinished([]byte(longer[:n])), 0 < n && n < len(text); got != want {
				t.Errorf("IsUnfinished(%q) is %v, want %v", longer[:n], got, want)
			}
		}
	}
}

// A GET may deliver a reading, and its answer may be a long poll.
func TestOnlyAWebSocketUpgradeIsRepeated(t *testing.T) {
	for _, request := range []string{
		"GET /update?field1=21.5 HTTP/1.1\r\nHost: broker\r\n\r\n",
		"GET /update HTTP/1.1\nHost: broker\n\n",
		"GET /update HTTP/1.1\r\nUpgrade: h2c\r\n\r\n",
		"GET /upgrade:websocket HTTP/1.1\r\nX-Upgrade: websocket\r\n\r\n",
		"GET /update HTTP/1.1\r\nContent-Length: 20\r\n\r\nUpgrade: websocket\r\n",
		"GET /update HTTP/1.0\r\n",
		"GET /update\r\n",
	} {
		if got := GreetingOf([]byte(request)); got != GreetingOpaque {
			t.Errorf("%q is %d, want it opaque", request, got)
		}
	}
}

// Further bytes must never make a client's bytes repeatable again.
func FuzzClassify(f *testing.F) {
	for text := range greetings {
		f.Add([]byte(text+publish), uint16(len(text)+1))
	}
	f.Fuzz(func(t *testing.T, b []byte, cut uint16) {
		start := b[:min(int(cut), len(b))]
		if !GreetingOf(start).IsRepeatable() && GreetingOf(b).IsRepeatable() {
			t.Errorf("%q may be repeated, but its start %q may not", b, start)
		}
	})
}
