package observe

import (
	"testing"
	"testing/synctest"
	"time"

	"sheaf/tunnel"
)

func TestLastHeard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h LastHeard
		start := time.Now()
		for i, c := range []struct { // The polls happen after 5, 10, 15, 20 and 25 seconds.
			connected   bool
			packets     uint64
			frame, want time.Duration
		}{{true, 1, 0, 1}, {true, 1, 0, 1}, {true, 2, 0, 10}, {true, 3, 19, 19}, {false, 4, 19, 19}} {
			time.Sleep(5 * time.Second)
			link := tunnel.PeerStatus{Connected: c.connected, Since: start.Add(time.Second)}
			if got := h.Poll(link, c.packets, start.Add(c.frame*time.Second)).Sub(start); got != c.want*time.Second {
				t.Errorf("poll %d: heard at %v, want %v", i, got, c.want*time.Second)
			}
		}
	})
}
