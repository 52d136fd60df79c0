package pathrace

import (
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/ways"
)

// leaveUpload lets device 1 log in, and makes its leg hold 100 bytes. It returns the device's connection and that leg.
func (w *world) leaveUpload(path string, after time.Duration) (*client, *pipeEnd) {
	w.t.Helper()
	c := w.dial(1, login).want(path, after)
	w.change(func() { w.thinkTime = time.Hour }) // The broker is busy with the upload, and so does not close.
	_ = c.Send([]byte(publish))
	synctest.Wait()
	w.change(func() { w.thinkTime = 0 })
	leg := w.latestLeg()
	leg.other.lose(100)
	return c, leg
}

func TestNewConnectionWaitsForTheUploadOfTheClosedOne(t *testing.T) {
	for path, after := range map[string]time.Duration{"T": 2 * rtt, "D": 3 * rtt} {
		runWorld(t, func(w *world) {
			if path == "D" {
				w.change(func() { w.tunnel = refuses })
			}
			c, leg := w.leaveUpload(path, after)
			c.Close()
			synctest.Wait()
			w.dial(2, login).want(path, after)
			w.running.Go(func() {
				for range 4 {
					time.Sleep(maxStall - uploadPoll*3/2)
					leg.other.lose(-25)
				}
			})
			time.Sleep(ms)
			w.dial(1, login).want(path, 4*maxStall-6*uploadPoll+2*rtt)
		})
	}
}

// An impatient client would never connect if each of its attempts had to see the stall for itself.
func TestStalledUploadHoldsUpOnlyOneAttempt(t *testing.T) {
	for _, bytes := range []int{100, 1 << 20} {
		runWorld(t, func(w *world) {
			c, leg := w.leaveUpload("T", 2*rtt)
			leg.other.lose(bytes - 100)
			c.Close()
			synctest.Wait()
			w.dial(1, login).want("T", maxStall+2*rtt)
			w.dial(1, login).want("T", 2*rtt)
		})
	}
}

func TestUploadInADeadTunnelHoldsUpNothing(t *testing.T) {
	runWorld(t, func(w *world) {
		c, _ := w.leaveUpload("T", 2*rtt)
		c.Close()
		w.change(func() { w.link.Down = true })
		w.dial(1, login).want("D", 2*rtt+grace+graceTrips*rtt)
	})
}

func TestConnectionWaitsForTheUploadIfTheTunnelReturns(t *testing.T) {
	runWorld(t, func(w *world) {
		c, leg := w.leaveUpload("T", 2*rtt)
		c.Close()
		w.change(func() { w.link.Down = true })
		next := w.dial(1, login)
		time.Sleep(sec)
		w.change(func() { w.link.Down, w.log = false, nil })
		for range 4 { // This outlasts the tunnel's grace period.
			time.Sleep(maxStall - sec)
			leg.other.lose(-20)
		}
		w.wantLog("")
		leg.other.lose(-20)
		if got := next.next(); got != "T" {
			t.Errorf("the connection has got %q", got)
		}
		if took := w.clock() - next.began; took > sec+4*(maxStall-sec)+pollInterval+rtt {
			t.Errorf("the connection has waited for %v", took)
		}
	})
}

// The tunnel returns after an outage, and TCP is slow to repeat the upload.
func TestNoPathOvertakesAnUploadThatHasBackedOff(t *testing.T) {
	for name, c := range map[string]struct {
		tunnel       behaviour
		first, path  string
		outage, wait time.Duration
	}{
		"the tunnel works":        {answers, login, "T", 8 * sec, maxStall},
		"the server refuses it":   {refuses, login, "D", 8 * sec, maxStall},
		"the tunnel cannot open":  {drops, login, "D", 8 * sec, maxStall + grace + graceTrips*rtt - pollInterval},
		"the server speaks first": {greets, "", "T", 8 * sec, maxStall},
		"the outage was long":     {answers, login, "T", minute, maxStall},
	} {
		t.Run(name, func(t *testing.T) {
			runWorld(t, func(w *world) {
				old, _ := w.leaveUpload("T", 2*rtt)
				old.Close()
				// The site would reset the upload if its probe of the direct path succeeded.
				w.change(func() { w.link.Heard, w.link.Down, w.direct = w.clock(), true, refuses })
				time.Sleep(c.outage - sec)
				w.change(func() { w.direct = answers })
				next := w.dial(1, c.first)
				time.Sleep(sec)
				w.change(func() { w.link.Down, w.tunnel = false, c.tunnel })
				returned := w.clock()
				got := next.next()
				if took := w.clock() - returned; got != c.path || took < c.wait || took > c.wait+2*pollInterval {
					t.Errorf("the connection has got %q after %v, want %q after %v", got, took, c.path, c.wait)
				}
			})
		})
	}
}

func TestRefusedConnectionWaitsForASplitUpload(t *testing.T) {
	const upload = 20 * sec
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel, w.uploadStop, w.uploadEnd = refuses, w.clock()+upload, never })
		w.dial(1, login).want("D", upload+maxStall+2*rtt)
	})
}

func TestOpenConnectionHoldsUpNoOther(t *testing.T) {
	runWorld(t, func(w *world) {
		w.leaveUpload("T", 2*rtt)
		w.dial(1, login).want("T", 2*rtt)
	})
}

// Split mode holds a new connection back by itself. The direct path would overtake the upload.
func TestWaitBehindAMovingUploadIsNoFailureOfTheTunnel(t *testing.T) {
	const upload = 20 * sec
	runWorld(t, func(w *world) {
		w.change(func() { w.uploadStop, w.uploadEnd, w.thinkTime = w.clock()+upload, w.clock()+upload, upload })
		w.dial(1, hello).want("T", upload+2*rtt)
		w.wantLog("T T:hello")
	})
}

func TestConnectionFallsBackOnceTheUploadAheadHasStalled(t *testing.T) {
	const upload = 20 * sec
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel, w.uploadStop, w.uploadEnd = ignores, w.clock()+upload, never })
		w.dial(1, hello).want("D", upload+maxStall-uploadPoll+headStart+grace+(headStartTrips+graceTrips+2)*rtt)
	})
}

// The tunnel's leg cannot open, because the upload still has the client's port.
func TestDialBehindASplitUploadKeepsItsHeadStart(t *testing.T) {
	const upload = 20 * sec
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel, w.uploadStop, w.uploadEnd = drops, w.clock()+upload, never })
		w.dial(1, login).want("D", upload+maxStall-uploadPoll+headStart+grace+(headStartTrips+graceTrips+2)*rtt)
	})
}

func TestDirectPathWaitsForASplitUpload(t *testing.T) {
	const upload = 20 * sec
	for name, c := range map[string]struct{ stop, end, wait time.Duration }{
		"until it ends":         {upload, upload, upload},
		"until it stalls":       {upload, time.Hour, upload + maxStall},
		"unless it has stalled": {-minute, time.Hour, 0},
	} {
		t.Run(name, func(t *testing.T) {
			runWorld(t, func(w *world) {
				w.change(func() { w.tunnel = turnsAway })
				w.turnAway(1, ways.Site.Limit)
				w.change(func() { w.uploadStop, w.uploadEnd = w.clock()+c.stop, w.clock()+c.end })
				w.dial(1, login).want("D", c.wait+2*rtt)
			})
		})
	}
}

// The device has lost power after its first attempt. That login would take the session over if it arrived last.
func TestLoginsThatWaitForTheTunnelKeepTheirOrder(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.link.Down = true })
		first := w.dial(1, login+publish)
		time.Sleep(redialPause / 2)
		second := w.dial(1, login)
		time.Sleep(7 * redialPause / 4) // The second race is now the next to dial.
		w.change(func() { w.link.Down, w.log = false, nil })
		if got := first.next() + second.next(); got != "TT" {
			t.Errorf("the connections have got %q", got)
		}
		w.wantLog("T T:login+publish T T:login")
	})
}

// The tunnel can return between a race's look at the link and its dial.
func TestLaterLoginDoesNotDialWhileTheTunnelIsDown(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.link.Down = true })
		w.dial(1, login)
		time.Sleep(redialPause)
		second := w.dial(1, login)
		time.Sleep(sec)
		w.change(func() {
			if w.hasDialled[second.address] {
				t.Error("the later race has dialled the tunnel")
			}
		})
	})
}

func TestProgramsOnOneAddressFallBackSideBySide(t *testing.T) {
	const fallback = grace + (graceTrips+2)*rtt
	for isDown, after := range map[bool]time.Duration{true: fallback, false: headStart + headStartTrips*rtt + fallback} {
		runWorld(t, func(w *world) {
			w.change(func() { w.link.Down, w.tunnel = isDown, drops })
			var programs []*client
			for range 5 {
				programs = append(programs, w.dial(1, login))
				time.Sleep(ms)
			}
			for _, c := range programs {
				c.want("D", after)
			}
		})
	}
}
