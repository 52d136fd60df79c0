package conncore

import (
	"testing"
	"time"

	"sheaf/engine/config/splittimes"
	"sheaf/engine/split/keepalive"
)

// An idlePair is a client and its broker that send a keepalive every pace, after their login.
type idlePair struct {
	login, keepalive [2]string // These are indexed by the sender. A keepalive may be empty.
	message          [2]string
	answers          map[string]string // answers has what a host replies to a packet.
}

const pace = 8 * time.Second

var idlePairs = map[string]idlePair{
	"mqtt": {
		login: [2]string{"CONNECT", "CONNACK"}, keepalive: [2]string{"PINGREQ", ""}, message: [2]string{"PUBLISH", "PUBLISH"},
		answers: map[string]string{"PINGREQ": "PINGRESP"},
	},
	"stomp": {login: [2]string{"STOMP", "CONNECTED"}, keepalive: [2]string{"EOL", "EOL"}, message: [2]string{"SEND", "MESSAGE"}},
}

// An idleWorld runs an idlePair, and notes the silences that its hosts see.
type idleWorld struct {
	*world
	idlePair
	ends    [2]*scriptedHost
	gotAt   [2]time.Duration // gotAt is when each host last got bytes.
	longest time.Duration    // longest is the longest silence that has ended.
	// messages counts the messages that have arrived.
	messages int
}

// newIdleWorld returns a pair whose keepalives stay off the link, just after a heartbeat of the gateways.
func newIdleWorld(t *testing.T, pair idlePair, listener keepalive.Host) *idleWorld {
	w := &idleWorld{world: newWorld(t, 0), idlePair: pair, gotAt: [2]time.Duration{start, start}}
	w.gateways[listener].IsListener = true
	w.onRead = w.read
	for side, name := range [...]string{"client", "broker"} {
		w.ends[side] = w.host(name)
		w.write(keepalive.Host(side), pair.login[side])
		w.runUntil(w.now + time.Second)
	}

	w.idle(3 * time.Minute)
	for heardAt := w.gateways[listener].Session.LastHeard(); heardAt == w.gateways[listener].Session.LastHeard(); {
		w.idle(time.Second)
	}
	w.idle(time.Second)
	return w
}

func (w *idleWorld) write(side keepalive.Host, packet string) {
	if packet != "" {
		w.send(w.ends[side], packet)
		w.ends[side].deadline = w.now
	}
}

func (w *idleWorld) read(h *scriptedHost, b []byte) {
	w.longest = max(w.longest, w.now-w.gotAt[h.side])
	w.gotAt[h.side] = w.now
	if string(b) == packets[w.message[h.side.Other()]] {
		w.messages++
	}
	w.write(h.side, w.answers[describe(b)])
}

// idle lets whole seconds pass, in which the hosts send only their keepalives.
func (w *idleWorld) idle(d time.Duration) {
	for range d / time.Second {
		w.runUntil(w.now + time.Second)
		if (w.now-start)%pace == 0 {
			w.write(keepalive.Client, w.keepalive[keepalive.Client])
			w.write(keepalive.Broker, w.keepalive[keepalive.Broker])
		}
	}
}

// forEachIdleWorld runs a test for each protocol, with the listener beside each host.
func forEachIdleWorld(t *testing.T, test func(t *testing.T, w *idleWorld, listener keepalive.Host)) {
	for protocol, pair := range idlePairs {
		for name, listener := range map[string]keepalive.Host{"broker at the hub": keepalive.Broker, "broker at the site": keepalive.Client} {
			t.Run(protocol+"/"+name, func(t *testing.T) { test(t, newIdleWorld(t, pair, listener), listener) })
		}
	}
}

func TestKeepalivesOutlastALostMapping(t *testing.T) {
	forEachIdleWorld(t, func(t *testing.T, w *idleWorld, listener keepalive.Host) {
		w.isUnmapped = true
		w.write(listener, w.message[listener])
		w.idle(50 * time.Second)
		if w.messages != 0 {
			t.Fatal("the message has arrived before the heartbeat, want the NAT to hold it up")
		}

		w.idle(time.Minute)
		if w.messages != 1 || w.longest > pace {
			t.Errorf("%d messages have arrived, and a host saw a silence of %v, want 1 and at most %v", w.messages, w.longest, pace)
		}
	})
}

// The broker's messages and the client's replies end together. Only the client's next ping makes the site probe.
func TestRepliesThatEndWithTheMappingAreNotMissed(t *testing.T) {
	for gap := time.Second; gap <= 40*time.Second; gap += time.Second {
		pair := idlePairs["mqtt"]
		pair.answers = map[string]string{"PINGREQ": "PINGRESP", "PUBLISH": "PUBACK"}
		w := newIdleWorld(t, pair, keepalive.Broker)
		for i := range 4 {
			w.isUnmapped = i == 3
			w.write(keepalive.Broker, "PUBLISH")
			w.idle(gap)
		}

		w.idle(2 * time.Minute)
		if w.longest > pace+2*delay { // The client's ping waits for the site's probe.
			t.Errorf("with a message every %v, a host saw a silence of %v, want at most %v", gap, w.longest, pace+2*delay)
		}
	}
}

// wantKeepalivesToEnd lets a failed link be, and checks for how long a host still gets keepalives.
func (w *idleWorld) wantKeepalivesToEnd(side keepalive.Host, within time.Duration) {
	w.t.Helper()
	failedAt := w.now
	w.idle(5 * time.Minute)
	if lasted := w.gotAt[side] - failedAt; lasted > within {
		w.t.Errorf("the host got keepalives for %v after the link had failed, want at most %v", lasted, within)
	}
}

func TestListenerMissesAHostThatPublishes(t *testing.T) {
	forEachIdleWorld(t, func(t *testing.T, w *idleWorld, listener keepalive.Host) {
		for range 3 {
			w.write(listener.Other(), w.message[listener.Other()])
			w.idle(2 * time.Second)
		}
		w.isDown = true
		w.write(listener, w.message[listener]) // An unacknowledged message must not hide the missing ones.
		w.wantKeepalivesToEnd(listener, 2*pace)
	})
}

func TestInitiatorMissesItsAcknowledgement(t *testing.T) {
	forEachIdleWorld(t, func(t *testing.T, w *idleWorld, listener keepalive.Host) {
		w.isDown = true
		w.write(listener.Other(), w.message[listener.Other()])
		w.wantKeepalivesToEnd(listener.Other(), 2*pace)
	})
}

func TestListenerMissesTheHeartbeat(t *testing.T) {
	forEachIdleWorld(t, func(t *testing.T, w *idleWorld, listener keepalive.Host) {
		w.isDown = true
		w.write(listener, w.message[listener])
		w.wantKeepalivesToEnd(listener, splittimes.DefaultHeartbeat*3/2)
	})
}
