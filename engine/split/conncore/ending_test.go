package conncore

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"sheaf/engine/split/keepalive"
)

// newSession returns a world in which a client has just got its CONNACK.
func newSession(t *testing.T, window time.Duration) *world {
	w := newWorld(t, window)
	w.act("client", []string{"sends", "CONNECT"})
	w.runUntil(start + delay)
	w.act("broker", []string{"sends", "CONNACK"})
	w.runUntil(start + 2*delay)
	return w
}

func TestNoMessageWaitsWhileTheGatewayDrains(t *testing.T) {
	for drains, want := range []bool{false, true} {
		w := newSession(t, time.Minute)
		w.gateways[keepalive.Client].Drains = drains
		w.act("client", []string{"sends", "PUBLISH"})
		w.runUntil(w.now + delay)
		if slices.Contains(w.log, "300ms broker gets PUBLISH") != want {
			t.Errorf("with %d drains: %q", drains, w.log)
		}
	}
}

// A client keeps its place while its last bytes are on their way, and then leaves nothing behind.
func TestClosedConnectionLeavesTheOrder(t *testing.T) {
	w := newSession(t, 0)
	w.act("client", []string{"sends", "PUBLISH"})
	w.host("client").Close(w.now)
	if n := w.gateways[keepalive.Client].Clients.Len(); n != 1 {
		t.Errorf("the table has %d clients while bytes are on their way", n)
	}
	w.runUntil(w.now + time.Second)
	w.host("broker").Close(w.now)
	w.runUntil(w.now + time.Hour)
	for side := range w.gateways {
		if n := w.gateways[side].Clients.Len(); n != 0 {
			t.Errorf("gateway %d keeps %d clients", side, n)
		}
	}
}

func TestExpiredClientIsResetWithoutReading(t *testing.T) {
	runScript(t, 0, session+`
		1s client pauses
		1s broker sends PUBLISH
		6.1s broker gets PINGREQ
		18.1s broker closes
		20.3s broker gets EOF
		20.45s client gets RESET`)
}

// A client cannot ping while its gateway takes no bytes from it.
func TestBlockedClientDoesNotExpire(t *testing.T) {
	w := newSession(t, 0)
	w.act("link", []string{"fails"})
	client := w.host("client")
	if _, err := client.Write(w.now, bytes.Repeat([]byte(packets["PUBLISH"]), 1<<16)); err != ErrWouldBlock {
		t.Fatal(err)
	}
	client.deadline = w.now
	w.runUntil(w.now + time.Minute)
	if !client.IsRelaying() {
		t.Errorf("the connection has ended: %q", w.log)
	}
}
