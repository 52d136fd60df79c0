package pathrace

import (
	"testing"
	"time"

	"sheaf/engine/ways"
)

// These are the times to the first answer through the tunnel, after a short and a whole head start of the direct path.
const afterGuess, afterHeadStart = guessHeadStart + 3*rtt, headStart + (headStartTrips+2)*rtt

// afterRepeat replaces afterGuess once the direct path has worked.
const afterRepeat = guessHeadStart + synRepeat + 2*rtt

// checkHealth logs in, and closes the connection after the answer.
func (w *world) checkHealth(times int, path string, after time.Duration) {
	w.t.Helper()
	for range times {
		w.dial(1, login).want(path, after).Close()
		time.Sleep(5 * sec)
	}
}

func TestBlockedDirectPathGetsAShortHeadStart(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.direct = drops })
		w.checkHealth(ways.Site.Limit, "T", 2*rtt)
		w.checkHealth(1, "T", afterGuess)
		w.checkHealth(2*ways.Site.Limit, "T", afterGuess-rtt)
		w.wantDirect(0, CauseNone)
		w.change(func() { w.direct = answers })
		w.checkHealth(1, "D", 2*rtt)
	})
}

func TestDirectPathStaysAGuessIfTheTunnelMayWork(t *testing.T) {
	runWorld(t, func(w *world) {
		w.checkHealth(ways.Site.Limit, "T", 2*rtt)
		w.dial(1, login+publish).want("D", 2*rtt)
		if got, want := w.Status().DirectWhy, CauseLeft.String()+" (at 10.1.0.1)"; got != want {
			t.Errorf("the reason is %q, want %q", got, want)
		}
		w.change(func() { w.direct = drops })
		w.checkHealth(1, "T", afterRepeat)
		w.checkHealth(1, "T", afterGuess-rtt)
	})
}

func TestDirectPathThatHasWorkedOutlastsALostSYN(t *testing.T) {
	const slowest = synRepeat + guessHeadStart - ms
	for _, c := range []struct {
		detour time.Duration
		want   string
		after  time.Duration
	}{
		{synRepeat, "D", synRepeat + 2*rtt},
		{slowest, "D", slowest + 2*rtt},
		{slowest + 2*ms, refused, afterRepeat},
	} {
		runWorld(t, func(w *world) {
			w.checkHealth(ways.Site.Limit, "T", 2*rtt)
			w.dial(1, login+publish).want("D", 2*rtt)
			w.change(func() {
				w.tunnel = turnsAway
				w.detour = c.detour
			})
			w.checkHealth(1, c.want, c.after)
		})
	}
}

func TestNeededDirectPathHasAWholeHeadStartUntilItFails(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel = turnsAway })
		w.turnAway(1, ways.Site.Limit)
		w.dial(1, login+publish).want("D", 2*rtt)
		w.change(func() { w.tunnel, w.direct = answers, drops })
		w.dial(1, login).want("T", afterHeadStart)
		w.dial(1, login).want("T", afterGuess-rtt)
	})
}

func TestSlowDirectPathIsOvertakenOnlyOnce(t *testing.T) {
	const slowest = headStart + (headStartTrips-1)*rtt - ms
	for _, detour := range []time.Duration{guessHeadStart + rtt + ms, slowest, slowest + 2*ms} {
		runWorld(t, func(w *world) {
			w.change(func() { w.tunnel, w.detour = turnsAway, detour })
			w.turnAway(1, ways.Site.Limit)
			w.checkHealth(1, refused, afterGuess)
			if detour > slowest {
				w.checkHealth(1, refused, afterGuess-rtt)
				return
			}
			w.checkHealth(1, "D", detour+2*rtt)
		})
	}
}
