package pathrace

import (
	"strings"
	"testing"
	"time"

	"sheaf/engine/ways"
)

// refused is the first byte of a refusal.
var refused = refusal[:1]

// turnAway makes a device's attempts, which the server must all refuse.
func (w *world) turnAway(device byte, attempts int) {
	w.t.Helper()
	for range attempts {
		w.dial(device, login).want(refused, 2*rtt).Close()
		time.Sleep(sec)
	}
}

func (w *world) wantDirect(devices int, cause Cause) {
	w.t.Helper()
	if s := w.Status(); s.Direct != devices || devices > 0 && s.Cause != cause {
		w.t.Errorf("the status is %+v, want %d devices on the direct path", s, devices)
	}
}

func TestDeviceThatIsTurnedAwayAfterAnAnswerGoesDirectly(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel = turnsAway })
		w.turnAway(1, ways.Site.Limit)
		w.change(func() { w.tunnel = answers })
		c := w.dial(1, login).want("D", 2*rtt)
		w.wantDirect(0, CauseNone)
		w.dial(2, login).want("T", 2*rtt)
		time.Sleep(minute)
		w.wantDirect(1, CauseLogin)
		_ = c.Send([]byte(publish))
		c.began = w.clock()
		c.want("D", rtt)

		c.want("reset", ways.FirstPause-minute-3*rtt)
		w.dial(1, login).want("T", 2*rtt)
		w.wantDirect(0, CauseNone)
	})
}

// The attempt that was to try the direct path meets a gap. The device need not fail in the tunnel all over again.
func TestGapDoesNotCloseABreaker(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel = turnsAway })
		w.turnAway(1, ways.Site.Limit)
		w.gap(minute, 3*sec)
		time.Sleep(5 * sec)
		w.dial(1, login)
		time.Sleep(2 * minute)
		w.dial(1, login).want("D", 2*rtt)
	})
}

func TestDeviceThatIsTurnedAwayOnBothPathsKeepsTheTunnel(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel, w.direct = turnsAway, turnsAway })
		w.turnAway(1, ways.Site.Limit+3)
		w.wantLog("T T:login T T:login T T:login D D:login T T:login T T:login")
		w.wantDirect(0, CauseNone)
	})
}

func TestMeterThatLeavesAtOnceKeepsTheTunnel(t *testing.T) {
	runWorld(t, func(w *world) {
		for range 2 * ways.Site.Limit {
			c := w.dial(1, login+publish)
			<-c.answered
			_ = c.CloseWrite()
			c.want("T", 2*rtt)
			time.Sleep(minute)
		}
	})
}

func TestMetersSuccessForgivesItsFailures(t *testing.T) {
	runWorld(t, func(w *world) {
		for range 2 {
			w.change(func() { w.tunnel = turnsAway })
			w.turnAway(1, ways.Site.Limit-1)
			w.change(func() { w.tunnel = answers })
			c := w.dial(1, login+publish)
			<-c.answered
			_ = c.CloseWrite()
			c.want("T", 2*rtt)
		}
	})
}

func TestOneDevicesFailureDecidesForNoOther(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel = refuses })
		w.dial(1, login).want("D", 3*rtt)
		w.change(func() { w.tunnel = answers })
		w.dial(1, login).want("D", 2*rtt)
		w.dial(2, login).want("T", 2*rtt)
	})
}

// The server is too busy to answer on either path, so the device gives up, and its next attempt goes directly.
func TestBusyServerCostsTheTunnelOnlyMinutes(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel = ignores })
		first := w.dial(1, login)
		time.Sleep(5 * sec)
		_ = first.CloseWrite()
		w.change(func() { w.tunnel = answers })
		time.Sleep(sec)
		w.dial(1, login).want("D", 2*rtt).want("reset", 2*rtt+ways.FirstPause)
		w.dial(1, login).want("T", 2*rtt)
	})
}

// otherLogin has another keepalive, so it belongs to another program.
var otherLogin = strings.Replace(login, "\x3c", "\x0f", 1)

func TestNeighbourDoesNotFollowAnOpenBreaker(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel = turnsAway })
		w.turnAway(1, ways.Site.Limit)
		w.change(func() { w.tunnel = answers })
		for range 2 {
			w.dial(1, otherLogin).want("T", 3*rtt)
			w.dial(1, login).want("D", 2*rtt)
			time.Sleep(minute)
		}
	})
}

// The server speaks first, so the neighbour is on the direct path before it has shown its program.
func TestNeighboursSuccessDoesNotConfirmTheDirectPath(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel, w.direct = turnsAway, greets })
		w.turnAway(1, ways.Site.Limit)
		w.change(func() { w.tunnel = answers })
		neighbour := w.dial(1, "").want("D", rtt)
		_ = neighbour.Send([]byte(otherLogin + publish))
		_ = neighbour.CloseWrite()
		time.Sleep(minute)
		w.wantDirect(0, CauseNone)
		w.change(func() { w.direct = turnsAway })
		w.turnAway(1, 1) // A confirmed path would outlast one failure.
		w.dial(1, login).want("T", 2*rtt)
	})
}

func TestServerThatClosesOnOneProgramMovesNoOther(t *testing.T) {
	runWorld(t, func(w *world) {
		w.change(func() { w.tunnel = closes })
		w.dial(1, "HEAD / HTTP/1.1\r\n\r\n")
		time.Sleep(sec)
		w.change(func() { w.tunnel = answers })
		w.dial(1, login).want("T", 3*rtt)
		w.dial(1, login).want("T", 2*rtt)
	})
}
