package pathrace

import (
	"net/netip"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/ways"
	"sheaf/internal/base/carryover"
)

// A departure is what a world leaves to the next one: its history, and its last connection.
type departure struct {
	clock   time.Duration
	history *carryover.History
	relay   carryover.Relay
}

// lastParts returns those of the last connection's end at the server.
func (w *world) lastParts() []carryover.Part {
	synctest.Wait()
	w.mu.Lock()
	end := w.lastRelay[1]
	w.mu.Unlock()
	return carryover.PartsOf(end)
}

func (w *world) depart() (d departure) {
	w.t.Helper()
	parts := w.lastParts()
	if parts == nil {
		w.t.Fatal("the last connection cannot be saved")
	}
	for _, p := range parts {
		if err := p.Save(carryover.Slot{Relay: &d.relay}); err != nil {
			w.t.Fatal(err)
		}
	}
	d.clock = w.clock()
	d.history = w.Save()
	return d
}

// arrive continues a departure while the tunnel connects for a second. It returns nil if the connection is declined.
func (w *world) arrive(d departure) *client {
	time.Sleep(d.clock + sec - w.clock())
	w.Restore(d.history)
	w.change(func() { w.link.Down = true })
	defer w.change(func() { w.link.Down = false })
	defer time.Sleep(sec)

	c := &client{w: w, address: d.relay.From, began: w.clock(), answered: make(chan struct{})}
	c.pipeEnd, _ = newPipe()
	close(c.answered)
	near, far := newPipe()
	relay := w.Resume(w.ctx, Resumed{Saved: d.relay.Race, Client: c.address, Stream: c.other, Host: c.other, Leg: near})
	if relay == nil {
		return nil
	}
	letter := map[bool]string{false: "T", true: "D"}[d.relay.Race.IsDirect]
	w.running.Go(relay)
	w.running.Go(func() { w.serveBroker(far, letter, answers) })
	return c
}

// restart runs two worlds, of which the second continues the first.
func restart(t *testing.T, before func(*world), after func(*world, departure)) {
	var d departure
	runWorld(t, func(w *world) {
		before(w)
		d = w.depart()
	})
	runWorld(t, func(w *world) { after(w, d) })
}

// goDirect connects a device directly during an outage, which then ends.
func (w *world) goDirect(first string) *client {
	w.change(func() { w.link.Down = true })
	c := w.dial(1, first)
	c.next()
	time.Sleep(minute / 2)
	w.change(func() { w.link.Down = false })
	return c
}

func TestOnlyAnUndecidedRaceCannotBeSaved(t *testing.T) {
	for name, test := range map[string]struct {
		first          string
		tunnel, direct behaviour
		decidedAt      time.Duration
	}{
		"a login":                         {login, answers, answers, 2 * rtt},
		"a server that never answers":     {"hello, world\n", ignores, ignores, rtt},
		"two silent hosts":                {"", ignores, ignores, 2*rtt + headStart + grace + (headStartTrips+graceTrips)*rtt},
		"silent hosts and no direct path": {"", ignores, drops, 2*rtt + headStart + 2*minute + grace + (headStartTrips+graceTrips)*rtt},
	} {
		t.Run(name, func(t *testing.T) {
			runWorld(t, func(w *world) {
				w.change(func() { w.tunnel, w.direct = test.tunnel, test.direct })
				c := w.dial(1, test.first)
				time.Sleep(test.decidedAt - ms)
				if w.lastParts() != nil {
					t.Error("the connection can be saved before its race has ended")
				}
				time.Sleep(ms)
				if w.lastParts() == nil {
					t.Errorf("the connection cannot be saved after %v", test.decidedAt)
				}
				c.Reset()
				time.Sleep(minute)
				if w.lastParts() != nil {
					t.Error("the connection can be saved after its reset")
				}
			})
		})
	}
}

func TestResumedConnectionIsRelayedAndSavedAgain(t *testing.T) {
	restart(t, func(w *world) {
		w.dial(1, login).want("T", 2*rtt)
		time.Sleep(minute)
	}, func(w *world, d departure) {
		c := w.arrive(d)
		_ = c.Send([]byte(publish))
		c.want("T", sec+rtt)
		w.wantLog("T:+publish")
		if again := w.depart().relay; !reflect.DeepEqual(again, d.relay) {
			t.Errorf("the connection is saved again as %+v, want %+v", again.Race, d.relay.Race)
		}
		if seen := w.SeenTraffic(); seen != TrafficUnencrypted || c.other.keepalive != deviceKeepalive {
			t.Errorf("the server has seen the traffic %d, and the device has the keepalive %+v", seen, c.other.keepalive)
		}

		c.Close()
		time.Sleep(sec)
		w.Server.mu.Lock()
		defer w.Server.mu.Unlock()
		if len(w.conns.byClient) > 0 {
			t.Error("the server still has the connection after its end")
		}
	})
}

func TestResumedConnectionFallsBackUnlessItIsConfined(t *testing.T) {
	for _, isConfined := range []bool{false, true} {
		restart(t, func(w *world) { w.dial(1, login).want("T", 2*rtt) }, func(w *world, d departure) {
			d.relay.Race.IsConfined = isConfined
			c := w.arrive(d)
			w.change(func() { w.link.Down = true })
			time.Sleep(minute)
			if got := c.isReset(); got == isConfined {
				t.Errorf("confined: %v; reset in an outage: %v", isConfined, got)
			}
		})
	}
}

func TestResumedDirectConnectionReturnsAtItsTime(t *testing.T) {
	var returnAt time.Duration
	restart(t, func(w *world) {
		w.goDirect(login)
		returnAt = w.clock() + ways.FirstPause
		time.Sleep(minute)
	}, func(w *world, d departure) {
		c := w.arrive(d)
		w.wantDirect(1, CauseOutage)
		c.want("reset", returnAt-c.began)
	})
}

func TestNewAccessDecidesOnAResumedDirectConnection(t *testing.T) {
	for _, test := range []struct {
		first  string
		access Access
		isKept bool
	}{{login, AccessAll, true}, {login, AccessTLS, false}, {hello, AccessTLS, true}, {hello, AccessNone, false}} {
		restart(t, func(w *world) { w.goDirect(test.first) }, func(w *world, d departure) {
			w.change(func() { w.access = map[byte]Access{1: test.access} })
			if isKept := w.arrive(d) != nil; isKept != test.isKept {
				t.Errorf("%q with the access %d is kept: %v, want %v", test.first, test.access, isKept, test.isKept)
			}
		})
	}
}

// The restart comes before the device's login on the direct path has been judged.
func TestDeviceKeepsTheWayThatItHasEarned(t *testing.T) {
	restart(t, func(w *world) {
		w.change(func() { w.tunnel = turnsAway })
		w.turnAway(1, ways.Site.Limit)
		w.dial(1, login).want("D", 2*rtt)
		w.wantDirect(0, CauseNone)
	}, func(w *world, d departure) {
		c := w.arrive(d)
		time.Sleep(2 * minute)
		w.wantDirect(1, CauseLogin)
		c.wantOpen()
		w.dial(1, login).want("D", 2*rtt)
		w.dial(2, login).want("T", 2*rtt)
	})
}

func TestOutageGoesOnAfterARestart(t *testing.T) {
	restart(t, func(w *world) {
		w.change(func() { w.link.Down = true })
		w.dial(1, login).next()
	}, func(w *world, d departure) {
		time.Sleep(d.clock - w.clock())
		w.change(func() { w.link.Down = true })
		w.Restore(d.history)
		w.dial(2, login).want("D", 2*rtt)
	})
}

func TestSavedDeviceHasEveryField(t *testing.T) {
	client := netip.MustParseAddrPort("10.1.0.1:1")
	saved := carryover.Device{Address: client.Addr(), Uploader: client}
	fill(reflect.ValueOf(&saved).Elem(), new(1))
	saved.Lost = uint8(CauseSilent)
	saved.Displaced = uint8(CauseHidden)
	d := restoreDevice(&saved)
	if again := d.save(saved.Address); again != saved {
		t.Errorf("the device is saved again as %+v, want %+v", again, saved)
	}
	for field, value := range reflect.ValueOf(d).Fields() {
		if value.IsZero() {
			t.Errorf("the field %s is not restored", field.Name)
		}
	}
	if cause := restoreCause(uint8(len(causeTexts))); cause != CauseNone {
		t.Errorf("an unknown cause is restored as %d, want CauseNone", cause)
	}
}

// fill gives each exported number of a struct a value of its own, and sets each flag.
func fill(v reflect.Value, next *int) {
	*next++
	switch {
	case !v.CanSet():
	case v.CanInt():
		v.SetInt(int64(*next))
	case v.CanUint():
		v.SetUint(uint64(*next))
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			fill(field, next)
		}
	}
}

// announceRestart takes the tunnel down, and expects the hub back after the given time.
func (w *world) announceRestart(within time.Duration) {
	w.change(func() {
		w.link.Down = true
		w.link.BackBy = w.clock() + within
	})
}

func TestSiteWaitsForItsTurnAtARestartingHub(t *testing.T) {
	const turn = 25 * sec
	runWorld(t, func(w *world) {
		old := w.dial(1, login).want("T", 2*rtt)
		w.announceRestart(turn + sec)
		c := w.dial(2, login)
		time.Sleep(turn)
		w.change(func() { w.link.Down = false })
		if got := c.next(); got != "T" {
			t.Errorf("the new connection has got %q, want the tunnel", got)
		}
		time.Sleep(minute)
		old.wantOpen()
	})
}

func TestHubThatNeverReturnsStrandsNobody(t *testing.T) {
	const wait = 25 * sec
	for _, connects := range []bool{false, true} {
		runWorld(t, func(w *world) {
			old := w.dial(1, login).want("T", 2*rtt)
			w.announceRestart(wait)
			if connects {
				w.dial(2, login).want("D", wait+rtt)
			} else {
				time.Sleep(wait)
				old.wantOpen()
			}
			time.Sleep(grace + sec)
			if !old.isReset() {
				t.Error("the old connection has outlasted the wait and a probe")
			}
		})
	}
}
