package engine

import (
	"io"
	"net"
	"testing"
	"time"
)

// Status, and with it metrics, and the gateway's end come while lanes are in a frame that
// never ends; counters do not go back meanwhile.
func TestNobodyWaitsForAFrame(t *testing.T) {
	clients, broker, address := userspace(t, echoServer(t), "quic")
	waitUp(t, clients, broker)
	echo(t, dial(t, address))
	before := broker.g.Status().Peers[0].Received
	for _, l := range broker.g.peers["clients"].lanes {
		l.mu.Lock()
		e := l.now
		l.mu.Unlock()
		e.mu.Lock()
		defer e.mu.Unlock()
	}
	told := make(chan Traffic, 1)
	go func() {
		s := broker.g.Status()
		broker.stop()
		told <- s.Peers[0].Received
	}()
	select {
	case got := <-told:
		if got.Packets < before.Packets || got.Link.Frames < before.Link.Frames || got.BytesWire < before.BytesWire || got.Packets == 0 {
			t.Errorf("received %+v, and before %+v", got, before)
		}
	case <-time.After(time.Minute):
		t.Error("somebody waits for the frame")
	}
}

// echo holds that a connection to an echo server works.
func echo(t *testing.T, c net.Conn) {
	t.Helper()
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	got := make([]byte, 5)
	_, err := io.WriteString(c, "hello")
	if err == nil {
		_, err = io.ReadFull(c, got)
	}
	if err != nil || string(got) != "hello" {
		t.Fatalf("echo: %q, %v", got, err)
	}
}
