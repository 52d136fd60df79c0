//go:build linux && !slim

package vsock

import (
	"errors"
	"io"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"sheaf/netstack/vhostuser/vhosttest"
	"sheaf/netstack/virtio"
	"sheaf/netstack/virtio/virtiotest"
)

// tellRings sends a request with the value 0 about each ring, and waits for its answer.
func (g *testGuest) tellRings(request uint32) {
	g.t.Helper()
	for i := range uint32(len(g.rings)) {
		var err error
		if request == vhosttest.GetVringBase {
			_, err = g.front.Call(request, 0, vhosttest.State(i, 0))
		} else {
			err = g.front.Acknowledged(request, vhosttest.State(i, 0))
		}
		if err != nil {
			g.t.Fatal(err)
		}
	}
}

// QEMU's "stop" disables and stops the rings, and "cont" starts them where they were.
func TestStreamsSurviveAPause(t *testing.T) {
	noLeaks(t)
	h, l, g := plugged(t)
	c, gc := both(t, l, g)
	c.SetDeadline(time.Now().Add(testTimeout))
	for range 20 {
		g.tellRings(vhosttest.SetVringEnable)
		if _, err := gc.Write([]byte("last")); err != nil {
			t.Fatal(err)
		}
		g.tellRings(vhosttest.GetVringBase)
		if s := h.Ports()[0]; s.Up || !s.Idle || s.Streams != 1 {
			t.Fatalf("paused: %+v", s)
		}
		if err := g.plug(); err != nil {
			t.Fatal(err)
		}
		got := make([]byte, 4)
		if _, err := io.ReadFull(c, got); err != nil || string(got) != "last" {
			t.Fatalf("the stream delivers %q, %v, want last", got, err)
		}
	}
	exchange(t, c, gc)
}

func TestPauseEndsWithoutTheGuest(t *testing.T) {
	reboot := func(g *testGuest) {
		fresh := &testGuest{front: g.front, memory: g.memory}
		for i, r := range g.rings {
			driver, err := virtiotest.NewDriver(g.memory, guestSize, guestSlot, virtio.FeaturesOfRings)
			if err != nil {
				g.t.Fatal(err)
			}
			fresh.rings[i] = &guestRing{driver: driver, kick: r.kick, call: r.call}
		}
		if err := fresh.plug(); err != nil {
			g.t.Fatal(err)
		}
	}
	for name, end := range map[string]func(*testGuest){"reboot": reboot, "exit": (*testGuest).kill} {
		t.Run(name, func(t *testing.T) {
			noLeaks(t)
			_, l, g := plugged(t)
			c, _ := both(t, l, g)
			c.SetDeadline(time.Now().Add(testTimeout))
			g.tellRings(vhosttest.GetVringBase)
			end(g)
			if _, err := c.Read(make([]byte, 1)); !errors.Is(err, unix.ECONNRESET) {
				t.Errorf("%v, want a reset", err)
			}
		})
	}
}
