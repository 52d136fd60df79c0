package liveness

import (
	"testing"
	"time"
)

// sleepingScript returns an idle connection whose link fails. The first ping is due at the end.
func sleepingScript(t *testing.T, dialed bool) *script {
	s := connectedScript(t, udp, 100*ms)
	s.Connected(s.clock, 0, udp, dialed)
	s.seen.CanDial = dialed
	s.run(time.Hour)
	s.react = func(a Action) {
		if a.Op == Ping && s.seen.Conns[0].Awaiting.IsZero() {
			s.seen.Conns[0].Awaiting = s.clock
		}
	}
	return s
}

func TestProbesBackOffWhileNothingWaits(t *testing.T) {
	s := sleepingScript(t, true)
	s.run(time.Hour).want(Ping, udp, 30, 50).want(ProbeAll, tcp, 12, 20).wantState(Silent)
	s.run(24*time.Hour).want(Ping, udp, 432, 540).want(ProbeAll, tcp, 288, 360)

	hub := sleepingScript(t, false)
	hub.run(24 * time.Hour)
	hub.run(24*time.Hour).want(Ping, udp, 24, 30).wantState(Silent)

	absent := newScript(t).run(24 * time.Hour)
	absent.run(24*time.Hour).want(Probe, udp, 432, 540).want(ProbeAll, tcp, 288, 360).want(Handshake, udp, 6, 10)
}

func TestTrafficEndsTheBackoffForAWhile(t *testing.T) {
	s := sleepingScript(t, true).run(24 * time.Hour)
	s.Wake(s.clock)
	s.run(0).want(Ping, udp, 1, 1).want(ProbeAll, tcp, 0, 0)
	s.run(demandLasts).want(Ping, udp, 32, 41).want(ProbeAll, tcp, 3, 4)
	s.run(demandLasts).want(Ping, udp, 4, 7)
}
