package pathrace

import (
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/ways"
)

// Without the keepalive, the connection of a device that has lost power would never end.
func TestAcceptedClientGetsAKeepalive(t *testing.T) {
	runWorld(t, func(w *world) {
		c := w.dial(1, login).want("T", 2*rtt)
		if got := c.other.keepalive; !got.Enable || got != deviceKeepalive {
			t.Errorf("the keepalive is %+v", got)
		}
	})
}

// A race that prefers the direct path ends before the client's handshake, and any other race after it.
func TestChosenLegIsAttachedToItsClient(t *testing.T) {
	for _, path := range []string{"T", "D"} {
		runWorld(t, func(w *world) {
			if path == "D" {
				w.change(func() { w.tunnel = turnsAway })
				w.turnAway(1, ways.Site.Limit)
			}
			c := w.dial(1, login).want(path, 2*rtt)
			if w.latestLeg().attached != c.other {
				t.Errorf("the leg on the path %s does not follow its client", path)
			}
		})
	}
}

func TestServersResetFollowsTheBytesForTheClient(t *testing.T) {
	runWorld(t, func(w *world) {
		c := w.dial(1, login).want("T", 2*rtt)
		c.lose(100)
		w.latestLeg().other.Reset()
		time.Sleep(10*sec - ms)
		c.wantOpen()
		c.lose(-100)
		c.want("reset", 2*rtt+10*sec)
	})
}

// The relay has not read the client's FIN, because it still waits for room in the leg.
func TestUnreadFINMakesAConnectionAnUpload(t *testing.T) {
	runWorld(t, func(w *world) {
		c, _ := w.leaveUpload("T", 2*rtt)
		c.other.hasUnreadEnd.Store(true)
		synctest.Wait()
		w.dial(1, login).want("T", maxStall+2*rtt)
	})
}
