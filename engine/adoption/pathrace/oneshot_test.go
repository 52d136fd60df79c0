package pathrace

import (
	"sync/atomic"
	"testing"
	"time"

	"sheaf/engine/ways"
	"sheaf/engine/ways/dialogue"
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

// sendDecrypted plays a sender whose TLS the site terminates, and reports whether it has been given the tunnel.
// The server closes without a reply once it has the message. If it gets only the login, it admits or refuses that.
func (w *world) sendDecrypted(isAdmitted bool) (isInTunnel bool) {
	c := w.dial(1, hello)
	defer time.Sleep(3 * sec)
	defer c.Close()
	if c.next() != "T" {
		return false
	}
	watcher := w.latestLeg().watcher
	watcher.Decrypt()
	var hasMessage atomic.Bool
	time.AfterFunc(rtt, func() {
		if isAdmitted && !hasMessage.Load() {
			watcher.ServerSent(dialogue.Content, []byte("\x20\x02\x00\x00"))
		} else {
			watcher.ServerEnded()
		}
	})
	for _, record := range []string{login, publish} {
		watcher.AwaitTurn()
		watcher.ClientSent(dialogue.Content, []byte(record))
	}
	hasMessage.Store(true)
	watcher.ClientEnded()
	time.Sleep(2 * rtt)
	return true
}

func TestCloseWithoutAReplyMovesOnlyARefusedSender(t *testing.T) {
	const attempts = 10 * int(doubtTime/(3*sec))
	for isAdmitted, want := range map[bool]int{false: ways.Site.Limit, true: attempts} {
		runWorld(t, func(w *world) {
			got := 0
			for got < attempts && w.sendDecrypted(isAdmitted) {
				got++
			}
			if got != want {
				t.Errorf("admitted: %v; the first %d attempts take the tunnel, want %d", isAdmitted, got, want)
			}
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
				leg := w.latestLeg()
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
