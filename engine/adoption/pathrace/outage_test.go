package pathrace

import (
	"io"
	"testing"
	"time"
)

func TestGapAfterASilentServerResetsNothing(t *testing.T) {
	runWorld(t, func(w *world) {
		old := w.dial(1, login).want("T", 2*rtt)
		w.change(func() { w.tunnel = drops })
		c := w.dial(2, login)
		time.Sleep(sec)
		w.change(func() { w.link.Heard = w.clock() })
		c.want("D", afterSilence+rtt)
		w.gap(minute, 3*sec)
		time.Sleep(2 * minute)
		old.wantOpen()
	})
}

// The hub sees only a probe, so one must end before the resets even if a race has already tested the direct path.
func TestProbePrecedesTheResetsAfterARace(t *testing.T) {
	runWorld(t, func(w *world) {
		old := w.dial(1, login).want("T", 2*rtt)
		w.change(func() { w.link.Down = true })
		due := w.clock() + outageGrace + graceTrips*rtt
		w.dial(2, login).next()
		w.wantLog("T T:login D D:login")
		time.Sleep(due - ms - w.clock())
		w.wantLog("D")
		if _, err := w.latestLeg().other.TryRead(nil); err != io.EOF {
			t.Errorf("before the resets, the server reads %v from the probe, want its close", err)
		}
		old.wantOpen()
		old.want("reset", due-old.began)
	})
}

func TestConnectionsStayWhileTheHubIsHeard(t *testing.T) {
	runWorld(t, func(w *world) {
		old := w.dial(1, login).want("T", 2*rtt)
		w.change(func() { w.link.Down = true })
		for range 10 {
			time.Sleep(outageGrace / 2)
			w.change(func() { w.link.Heard = w.clock() })
		}
		old.wantOpen()
	})
}

// The link returns for long enough to answer the probe and one lane. A second gap then covers the tunnel's grace period.
func TestGapBetweenTheProbesTestsResetsNothing(t *testing.T) {
	runWorld(t, func(w *world) {
		old := w.dial(1, login).want("T", 2*rtt)
		w.change(func() { w.link.Down = true })
		time.Sleep(outageGrace + 2*sec)
		w.change(func() { w.link.UpSince = w.clock() })
		time.Sleep(10 * sec)
		w.change(func() { w.link.Down = false })
		time.Sleep(minute)
		old.wantOpen()
	})
}

// The link returns just before the probe's first SYN is repeated, and the tunnel's own attempt meets a second gap.
func TestOneRepeatedSYNShowsAGap(t *testing.T) {
	runWorld(t, func(w *world) {
		old := w.dial(1, login).want("T", 2*rtt)
		w.change(func() { w.link.Down, w.gapEnd = true, w.clock()+outageGrace+graceTrips*rtt+sec })
		time.Sleep(outageGrace + 15*sec)
		w.change(func() { w.link.Down = false })
		time.Sleep(minute)
		old.wantOpen()
	})
}

// A gap takes the probe's FIN, and ends before its first repetition.
func TestOneRepeatedFINShowsAGap(t *testing.T) {
	runWorld(t, func(w *world) {
		old := w.dial(1, login).want("T", 2*rtt)
		w.change(func() { w.link.Down = true })
		time.Sleep(outageGrace + grace + 2*graceTrips*rtt)
		w.change(func() { w.gapEnd = w.clock() + rtt + sec })
		time.Sleep(10 * sec)
		w.change(func() { w.link.Down = false })
		time.Sleep(minute)
		old.wantOpen()
	})
}

// The link returns for long enough to bring the server's greeting on the direct path, and then has a second gap.
func TestGreetingFromBeforeAGapResetsNothing(t *testing.T) {
	runWorld(t, func(w *world) {
		old := w.dial(1, login).want("T", 2*rtt)
		w.change(func() { w.tunnel, w.direct = drops, greets })
		c := w.dial(2, "")
		time.Sleep(headStart + sec)
		w.change(func() { w.link.Heard = w.clock() })
		w.gap(minute, 3*sec)
		if got := c.next(); got != "D" {
			t.Errorf("the second device has got %q", got)
		}
		time.Sleep(2 * minute)
		old.wantOpen()
	})
}
