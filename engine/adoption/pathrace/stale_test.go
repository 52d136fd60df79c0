package pathrace

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/ways"
)

func TestAbandonedLoginIsDiscarded(t *testing.T) {
	for first, want := range map[string]string{login: "T D discard D:login", hello: "T D D:hello", login + publish: "T D D discard D:login+publish"} {
		runWorld(t, func(w *world) {
			w.change(func() { w.tunnel = stalls })
			c := w.dial(1, first)
			time.Sleep(sec)
			w.change(func() { w.link.Down = true })
			if c.next() == "reset" {
				w.dial(1, first).next()
			}
			w.wantLog(want)
		})
	}
}

// stall connects the first device through the tunnel, which then fails with the given bytes on their way.
func (w *world) stall(unsent string) *client {
	c := w.dial(1, hello).want("T", 2*rtt)
	w.wantLog("T T:hello")
	w.change(func() { w.isStalled = true })
	if unsent != "" {
		_ = c.Send([]byte(unsent))
	}
	w.change(func() { w.link.Heard, w.link.Down = w.clock(), true })
	return c
}

func TestOldBytesDoNotFollowThoseOnTheDirectPath(t *testing.T) {
	for name, c := range map[string]struct {
		unsent string
		end    func(*client)
		next   byte // next is the device that connects afterwards.
		want   string
	}{
		"the device resets":     {login, (*client).Reset, 1, "D discard D:hello"},
		"nothing is on its way": {"", (*client).Reset, 1, "D D:hello"},
		"another device":        {publish, (*client).Reset, 2, "D D:hello"},
		"the site resets":       {publish, func(c *client) { c.next() }, 1, "D D discard D:hello"},
	} {
		t.Run(name, func(t *testing.T) {
			runWorld(t, func(w *world) {
				c.end(w.stall(c.unsent))
				synctest.Wait()
				w.dial(c.next, hello).next()
				w.wantLog(c.want)
			})
		})
	}
}

// The device is on the direct path before its old connection has been reset.
func TestOldConnectionThatEndsLaterIsDiscarded(t *testing.T) {
	for name, c := range map[string]struct {
		end  func(*client)
		want string
	}{
		"closed":    {(*client).Close, "D discard"},
		"forgotten": {func(*client) {}, "D D discard"}, // A probe precedes the reset.
	} {
		t.Run(name, func(t *testing.T) {
			runWorld(t, func(w *world) {
				old := w.stall(publish)
				c.end(old)
				w.change(func() { w.direct = greets })
				w.dial(1, "").next()
				old.next()
				w.wantLog(c.want)
			})
		})
	}
}

func TestOldBytesAreKeptIfTheTunnelReturnsFirst(t *testing.T) {
	runWorld(t, func(w *world) {
		w.stall(publish).next()
		w.wantLog("D")
		w.change(func() { w.link.Down, w.isStalled = false, false })
		w.dial(1, hello).want("T", 2*rtt)
		w.wantLog("T T:hello")
		w.change(func() { w.link.Down = true })
		w.dial(1, hello).next()
		w.wantLog("D D:hello")
	})
}

// The leg is a TCP connection, whose reset would discard the bytes that the device has had acknowledged.
func TestResetOfADeviceWaitsForItsLeg(t *testing.T) {
	runWorld(t, func(w *world) {
		c := w.stall(publish)
		w.change(func() { w.link.Down = false })
		c.Reset()
		time.Sleep(time.Hour)
		leg := w.latestLeg()
		if leg.isReset() {
			t.Fatal("the leg is reset before it has delivered the bytes")
		}
		leg.other.lose(-len(publish))
		time.Sleep(2 * sec)
		if !leg.isReset() {
			t.Error("the leg is not reset after it has delivered the bytes")
		}
	})
}

func TestOldBytesAreDiscardedWhenTheHostTakesTheDevicesBack(t *testing.T) {
	for isDown, want := range map[bool]string{true: "discard", false: ""} {
		runWorld(t, func(w *world) {
			w.stall(publish)
			w.change(func() { w.link.Down = isDown })
			w.Reset(func(netip.Addr) bool { return false })
			w.wantLog(want)
		})
	}
}

// The device has closed, and the server has yet to take its upload.
func TestClosedConnectionIsNotReturnedToTheTunnel(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.link.Down = true })
		c := w.dial(1, login)
		c.next()
		w.change(func() { w.link.Down, w.thinkTime = false, time.Hour })
		_ = c.Send([]byte(publish))
		c.Close()
		time.Sleep(2 * ways.FirstPause)
		c.wantOpen()
	})
}

// The device's earlier attempt takes the direct path only after its later one has begun.
func TestEarlierDirectConnectionDiscardsNothing(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel = drops })
		earlier := w.dial(1, login)
		time.Sleep(sec)
		w.change(func() { w.tunnel = answers })
		later := w.dial(1, hello).want("T", 2*rtt)
		earlier.want("D", afterSilence+rtt).Reset()
		w.wantLog("T T:hello D D:login")
		w.change(func() { w.isStalled = true })
		_ = later.Send([]byte(publish))
		synctest.Wait()
		later.Close()
		synctest.Wait()
		w.change(func() { w.link.Heard, w.link.Down = w.clock(), true })
		w.wantLog("")
	})
}
