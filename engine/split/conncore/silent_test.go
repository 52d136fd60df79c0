package conncore

import (
	"strings"
	"testing"
	"time"

	"sheaf/engine/split/keepalive"
)

// An idleClient logs in, and then sends only its ping every five minutes, if it has one.
type idleClient struct {
	port uint16
	exchange
}

// noKeepalives is the interval of a client without TCP keepalives.
const noKeepalives = 24 * time.Hour

var subscriber = idleClient{6379, exchange{login: "SUBSCRIBE a\r\n", accept: "*3\r\n"}}

// connect returns a world in which the client has logged in and sent its first ping.
func (c idleClient) connect(t *testing.T) *world {
	w := newWorld(t, 0)
	w.serverPort = c.port
	w.onRead = func(h *scriptedHost, b []byte) {
		if string(b) == packets["PINGREQ"] {
			w.send(h, "PINGRESP")
		}
	}
	for i := range w.gateways {
		settings := w.gateways[i].Settings()
		settings.FollowClients = true
		w.gateways[i].Settings = func() Settings { return settings }
	}

	w.cross("client", c.login)
	w.cross("broker", c.accept)
	w.runUntil(w.now + 5*time.Minute)
	c.ping(w)
	return w
}

func (c idleClient) ping(w *world) {
	w.cross("client", c.request)
	w.cross("broker", c.reply)
}

// cross lets a host send some bytes, and waits until those have crossed.
func (w *world) cross(name, text string) {
	h := w.host(name)
	if _, err := h.Write(w.now, []byte(text)); err != nil {
		w.t.Fatal(err)
	}
	h.deadline = w.now
	w.runUntil(w.now + 2*delay)
}

// keepAlive lets the client send TCP keepalives for some time, and returns how many frames its gateway has sent.
func (w *world) keepAlive(interval, length time.Duration) (frames uint64) {
	before := w.gateways[keepalive.Client].written
	end := w.now + length
	for w.now+interval <= end {
		w.runUntil(w.now + interval)
		w.host("client").SawKeepalive(w.now)
	}
	w.runUntil(end)
	return w.gateways[keepalive.Client].written - before
}

func TestTCPKeepalivesOfASilentClientProbeTheLink(t *testing.T) {
	hello := packets["HELLO"]
	for name, c := range map[string]idleClient{
		"Redis":                    subscriber,
		"TLS":                      {6379, exchange{login: hello, accept: hello}},
		"WebSocket":                {80, exchange{login: upgrade, accept: upgraded}},
		"STOMP without heartbeats": {61613, exchange{login: "STOMP\n\n\x00", accept: packets["CONNECTED"]}},
	} {
		for interval, want := range map[time.Duration]uint64{
			time.Second:      56, // The heartbeat takes 64 s.
			15 * time.Second: 48,
			time.Minute:      39, // A probe is due after 90 s at the latest.
			5 * time.Minute:  12,
			noKeepalives:     0,
		} {
			if got := c.connect(t).keepAlive(interval, time.Hour); got < want || got > want+1 {
				t.Errorf("%s with a keepalive every %v: got %d probes in an hour, want %d or one more", name, interval, got, want)
			}
		}
	}
}

func TestUnansweredProbeIsNotRepeatedForEachKeepalive(t *testing.T) {
	w := subscriber.connect(t)
	w.isDown = true
	if got := w.keepAlive(time.Second, time.Hour); got != 1 {
		t.Errorf("got %d probes, want 1", got)
	}
}

func TestListenerDoesNotProbeForItsClients(t *testing.T) {
	w := subscriber.connect(t)
	w.gateways[keepalive.Client].IsListener = true
	if got := w.keepAlive(time.Second, time.Hour); got != 0 {
		t.Errorf("got %d probes, want none", got)
	}
}

func TestTCPKeepalivesOfAClientThatPingsCostNothing(t *testing.T) {
	const rareConnect = "\x10\x0e\x00\x04MQTT\x04\x02\x01\x2c\x00\x02id" // The keepalive is 300 s.
	const maskedConnect, framedConnack = "\x82\x90\x00\x00\x00\x00" + rareConnect, "\x82\x04\x20\x02\x00\x00"
	hello := packets["HELLO"]
	record := "\x17\x03\x03" + strings.Repeat("x", 21)
	for name, c := range map[string]idleClient{
		"MQTT":                     {1883, exchange{rareConnect, packets["CONNACK"], packets["PINGREQ"], ""}},
		"MQTT on another port":     {1234, exchange{rareConnect, packets["CONNACK"], packets["PINGREQ"], ""}},
		"MQTT without a keepalive": {1234, exchange{login: packets["CONNECT0"], accept: packets["CONNACK"]}},
		"TLS on an MQTT port":      {8883, exchange{login: hello, accept: hello}},
		"pings in TLS":             {443, exchange{hello, hello, record, record}},
		"MQTT in WebSocket":        {80, exchange{login: upgrade + maskedConnect, accept: upgraded + framedConnack}},
		"WebSocket":                {80, exchange{upgrade, upgraded, "\x89\x80abcd", "\x8a\x00"}},
		"NATS":                     {4222, exchange{packets["LOGIN"], packets["INFO"], packets["PING"], packets["PONG"]}},
	} {
		frames := func(interval time.Duration) uint64 {
			w := c.connect(t)
			for range 6 {
				w.keepAlive(interval, 5*time.Minute)
				c.ping(w)
			}
			return w.gateways[keepalive.Client].written
		}
		if got, want := frames(15*time.Second), frames(noKeepalives); got != want {
			t.Errorf("%s: got %d frames with TCP keepalives, want %d as without", name, got, want)
		}
	}
}
