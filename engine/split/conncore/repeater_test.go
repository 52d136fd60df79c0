package conncore

import (
	"strings"
	"testing"
	"time"

	"sheaf/engine/split/keepalive"
)

// The first heart-beat shows that they are frequent, and the second one takes the pace along.
const beating = `
	0s client sends STOMP
	100ms broker gets STOMP
	100ms broker sends CONNECTED
	200ms client gets CONNECTED
	20s client sends EOL
	20.1s broker gets EOL
	40s client sends EOL
	40.1s broker gets EOL
	55.1s broker gets BEAT
	1m0s client sends EOL`

func TestBeatScripts(t *testing.T) {
	for name, script := range map[string]string{
		"the beats end when the client falls silent, and resume with it": beating + `
			1m10.1s broker gets BEAT
			1m25.1s broker gets BEAT
			1m40.1s broker gets BEAT
			5m0s client sends EOL
			5m0.1s broker gets EOL`,
		"they end when the link has been silent for 1.5 heartbeats": beating + `
			1m1s link fails
			1m10.1s broker gets BEAT
			1m25.1s broker gets BEAT
			1m40.1s broker gets BEAT
			1m55.1s broker gets BEAT
			10m0s end`,
		"an unacknowledged message ends them sooner": beating + `
			1m1s link fails
			1m2s broker sends MESSAGE
			1m10.1s broker gets BEAT
			1m25.1s broker gets BEAT
			10m0s end`,
		"so do other bytes that answer nothing": beating + `
			1m1s link fails
			1m2s broker sends RECEIPT
			1m10.1s broker gets BEAT
			1m25.1s broker gets BEAT
			10m0s end`,
		"none follows the client's close": beating + `
			1m1s client closes
			1m1.1s broker gets EOF
			10m0s end`,
		"a PONG that cannot be found any more resets both ends": `
			0s client sends LOGIN
			100ms broker gets LOGIN
			100ms broker sends INFO
			200ms client gets INFO
			20s client sends PING
			20.1s broker gets PING
			20.1s broker sends PONG
			20.2s client gets PONG
			40s client sends PING
			40.1s broker gets PING
			40.1s broker sends PONG
			40.2s client gets PONG
			55.1s broker gets PING
			56s broker sends LEAF
			56s broker gets RESET
			56.1s client gets RESET`,
		"the pings resume when a slow broker has answered": `
			0s client sends LOGIN
			100ms broker gets LOGIN
			100ms broker sends INFO
			200ms client gets INFO
			20s client sends PING
			20.1s broker gets PING
			20.1s broker sends PONG
			20.2s client gets PONG
			40s client sends PING
			40.1s broker gets PING
			58s broker sends PONG
			58s broker gets PING
			58s broker sends PONG
			58.1s client gets PONG
			1m0s client sends PING
			1m0s client gets PONG
			1m13s broker gets PING`,
		"a pong that has crossed does not make the next one seem overdue": `
			0s client sends LOGIN
			100ms broker gets LOGIN
			100ms broker sends INFO
			200ms client gets INFO
			20s client sends PING
			20.1s broker gets PING
			20.1s broker sends PONG
			20.2s client gets PONG
			40s client sends PING
			40.1s broker gets PING
			40.1s broker sends PONG
			40.2s client gets PONG
			50s broker sends INFO
			50.1s client gets INFO
			55.1s broker gets PING
			55.1s broker sends PONG
			1m0s client sends PING
			1m0s client gets PONG
			1m10.1s broker gets PING
			1m10.1s broker sends PONG
			1m20s client sends PING
			1m20s client gets PONG`,
		"a lone client with rare beats is left alone": `
			0s client sends STOMP
			100ms broker gets STOMP
			100ms broker sends CONNECTED
			200ms client gets CONNECTED
			2m0s client sends EOL
			2m0.1s broker gets EOL
			4m0s client sends EOL
			4m0.1s broker gets EOL
			6m0s client sends EOL
			6m0.1s broker gets EOL`,
	} {
		t.Run(name, func(t *testing.T) { runScript(t, 0, script) })
	}
}

// A probe at each repeated beat would cost two packets where the real beat cost one.
func TestOneWayMessagesAskInsteadOfCausingProbes(t *testing.T) {
	w := newWorld(t, 0)
	w.onRead = func(*scriptedHost, []byte) {}
	client := w.host("client")
	w.send(client, "STOMP")
	w.runUntil(w.now + time.Second)
	broker := w.host("broker")
	w.send(broker, "CONNECTED")

	const seconds, beatEvery = 600, 5
	hub := &w.gateways[keepalive.Broker]
	for i := range seconds {
		w.runUntil(w.now + time.Second)
		w.send(client, "SEND")
		client.deadline = w.now
		if i%beatEvery == 0 {
			w.send(broker, "EOL")
			broker.deadline = w.now
		}
	}
	if probes := hub.Session.Arrivals().Flushes; probes > 1 || hub.written > seconds/beatEvery+10 {
		t.Errorf("the site probed %d times and the hub sent %d frames, want at most 1, and one frame for each of %d beats",
			probes, hub.written, seconds/beatEvery)
	}
	if hub.Counts.PingsAnswered < seconds/beatEvery-5 {
		t.Errorf("%d of %d beats stayed local, want all but the first", hub.Counts.PingsAnswered, seconds/beatEvery)
	}
}

// A host is not silent while the gateway takes no bytes from it, because the other host may be getting its earlier ones.
func TestBlockedTimeIsNoSilence(t *testing.T) {
	const interval, bytesPerSecond = 10 * time.Second, 4 << 10
	w := newWorld(t, 0)
	for i := range w.gateways {
		w.gateways[i].Heartbeat = 20 * time.Minute // Even rare beats then get a pace.
	}
	w.onRead = func(*scriptedHost, []byte) {}
	client := w.host("client")
	w.send(client, "STOMP")
	w.runUntil(w.now + time.Second)
	broker := w.host("broker")
	w.send(broker, "CONNECTED")
	broker.isStalled = true // The test reads in the driver's place, at a limited rate.

	gotAt, longest := w.now, time.Duration(0)
	wait := func(d time.Duration) {
		for range d / time.Second {
			client.deadline = w.now
			broker.deadline = w.now
			w.runUntil(w.now + time.Second)
			for room := bytesPerSecond; room > 0; {
				n, err := broker.Read(w.now, make([]byte, room))
				if err != nil {
					break
				}
				room -= n
				longest = max(longest, w.now-gotAt)
				gotAt = w.now
			}
		}
	}
	for range 10 {
		rest, err := client.Write(w.now, []byte("SEND\n\n"+strings.Repeat("x", 600<<10)+"\x00"))
		if err == nil {
			t.Fatal("the upload did not block, want it to")
		}
		for err != nil {
			wait(time.Second)
			rest, err = client.Write(w.now, rest)
		}
		for w.now == gotAt {
			wait(time.Second)
		}
		wait(interval - time.Second)
		w.send(client, "EOL")
		wait(interval)
	}
	if longest > interval+time.Second {
		t.Errorf("the broker saw a silence of %v, want at most the client's %v and a second for the link", longest, interval)
	}
}
