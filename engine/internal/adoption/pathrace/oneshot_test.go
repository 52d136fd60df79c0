package pathrace

import (
	"testing"
	"time"

	"sheaf/engine/internal/adoption/ways"
)

// sendOnce makes a device send its login and a message, and end its connection before any answer.
func (w *world) sendOnce(first string, end func(*client)) {
	c := w.dial(1, first)
	<-c.answered
	time.Sleep(ms)
	end(c)
	time.Sleep(3 * sec)
}

// endings has the ways in which a sender ends its connection.
var endings = map[string]func(*client){"close": (*client).Close, "reset": (*client).Reset}

func TestRefusedSenderThatDoesNotWaitGoesDirectly(t *testing.T) {
	for name, end := range endings {
		t.Run(name, func(t *testing.T) {
			runWorld(t, func(w *world) {
				w.change(func() { w.tunnel = turnsAway })
				for range ways.Site.Limit {
					w.sendOnce(login+publish, end)
					w.wantLog("T T:login+publish")
				}
				for range 3 {
					w.sendOnce(login+publish, end)
					w.wantLog("D D:login+publish")
				}
			})
		})
	}
}

func TestSenderThatIsNotRefusedKeepsTheTunnel(t *testing.T) {
	for name, end := range endings {
		t.Run(name, func(t *testing.T) {
			for _, how := range []behaviour{answers, ignores} {
				runWorld(t, func(w *world) {
					w.change(func() { w.tunnel = how })
					for range 2 * ways.Site.Limit {
						w.sendOnce("a reading", end)
						w.wantLog("T T:a reading")
					}
				})
			}
			runWorld(t, func(w *world) {
				for range 2 * ways.Site.Limit {
					w.sendOnce(login+publish, end)
					w.wantLog("T T:login+publish")
				}
			})
		})
	}
}

func TestResetWaitsForTheReplyOnlyBriefly(t *testing.T) {
	for _, c := range []struct {
		first string
		how   behaviour
		wait  time.Duration
	}{
		{login + publish, answers, rtt - ms},
		{login + publish, ignores, headStart + headStartTrips*rtt},
		{"a reading", ignores, 0},
	} {
		runWorld(t, func(w *world) {
			w.change(func() { w.tunnel = c.how })
			w.sendOnce(c.first, func(device *client) {
				leg := w.lastLeg
				device.Reset()
				began := w.clock()
				for time.Sleep(ms / 2); !leg.isReset(); {
					time.Sleep(ms)
				}
				if got := (w.clock() - began).Truncate(ms); got != c.wait {
					t.Errorf("after %q, the leg is reset %v after the client, want %v", c.first, got, c.wait)
				}
			})
		})
	}
}
