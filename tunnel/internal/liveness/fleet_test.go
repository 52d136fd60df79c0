package liveness

import (
	"testing"
	"time"
)

func TestSitesReturnThroughoutTheWindow(t *testing.T) {
	for _, cause := range []Cause{Restarted, Stopped, Gone, Reset} {
		tenths := map[time.Duration]bool{}
		for seed := range 300 {
			s := connectedScript(t, udp, 50*ms).seeded(seed)
			s.SetReconnectWindow(10 * sec)
			s.run(10 * sec)
			s.Disconnected(s.clock, cause)
			s.seen.Wanted = true
			if cause == Stopped || cause == Gone {
				s.run(20 * sec) // The window starts only when the hub is back.
				s.Notified(s.clock, udp)
			}
			back := s.clock
			s.run(10*sec).wantHandshakes(1, 0)
			tenths[s.times(Handshake, udp)[0].Sub(back)/sec] = true
		}
		if want := map[Cause]int{Restarted: 10, Stopped: 10, Gone: 1, Reset: 1}[cause]; len(tenths) != want {
			t.Errorf("cause %d: handshakes in the tenths %v of the window", cause, tenths)
		}
	}
}

// The reset has shown that UDP works. Probes would load the hub, and use up UDP's head start.
func TestSiteSendsNothingBeforeItsTurn(t *testing.T) {
	s := connectedScript(t, udp, 50*ms)
	s.SetReconnectWindow(24 * time.Hour)
	s.run(10 * sec)
	s.Disconnected(s.clock, Restarted)
	s.seen.Wanted = true
	s.run(s.dialer.turn.Sub(s.clock)).wantHandshakes(1, 0).want(ProbeAll, tcp, 0, 0).want(Probe, udp, 0, 0)
	s.run(s.cfg.FallbackDelay+50*ms-1).want(ProbeAll, tcp, 0, 0)
	s.run(1).want(ProbeAll, tcp, 1, 1)
}

// refuseAsBusy refuses the running handshake over UDP, and runs until the next one. It returns the pause.
func refuseAsBusy(s *script) time.Duration {
	s.Busy(s.clock, udp)
	pause := s.NextAttempt().Sub(s.clock)
	s.run(pause).wantHandshakes(1, 0).want(Probe, udp, 0, 0).want(ProbeAll, tcp, 0, 0)
	return pause
}

func TestBusyHubIsLeftAloneUntilAnotherTurn(t *testing.T) {
	for window, limits := range map[time.Duration][]time.Duration{
		0:         {2 * sec, 4 * sec, 8 * sec},
		20 * sec:  {10 * sec, 20 * sec, 40 * sec, time.Minute, time.Minute},
		127 * sec: {time.Minute},
	} {
		longest := make([]time.Duration, len(limits))
		for seed := range 200 {
			s := connectedScript(t, udp, 50*ms).seeded(seed)
			for range 2 { // A connection makes the site start again with the shortest pause.
				s.SetReconnectWindow(window)
				s.run(10 * sec)
				s.Disconnected(s.clock, Reset)
				s.seen.Wanted = true
				s.run(0).wantHandshakes(1, 0)
				for i := range limits {
					longest[i] = max(longest[i], refuseAsBusy(s))
				}
				s.Connected(s.clock, 0, udp, true)
				s.seen.Wanted = false
			}
		}
		for i, limit := range limits {
			if longest[i] > limit || longest[i] < limit*9/10 {
				t.Errorf("with a window of %v, refusal %d causes pauses of up to %v", window, i+1, longest[i])
			}
		}
	}
}

// Over TCP, a hub may accept one lane and refuse the other.
func TestWorkingLaneDoesNotCancelThePauseOfTheOther(t *testing.T) {
	s := connectedScript(t, tcp, 50*ms)
	s.SetReconnectWindow(100 * sec)
	s.seen.Wanted = true
	s.run(0).wantHandshakes(0, 1)
	s.Busy(s.clock, tcp)
	turn := s.dialer.turn
	s.run(turn.Sub(s.clock)-1).wantHandshakes(0, 0)
	s.run(1).wantHandshakes(0, 1)
}

// Another server may have the UDP port of a hub that is reached over TCP.
func TestOtherBusyServerDoesNotDelayTheTransportThatWorked(t *testing.T) {
	s := connectedScript(t, tcp, 50*ms)
	s.Disconnected(s.clock, Gone)
	s.seen.Wanted = true
	s.run(sec)
	s.Reached(s.clock, udp, s.clock.Add(-50*ms))
	s.run(0).wantHandshakes(1, 0)
	s.Busy(s.clock, udp)
	s.Reached(s.clock, tcp, s.clock.Add(-50*ms))
	if held := s.dialer.attempts[tcp].notBefore; held.After(s.clock) {
		t.Errorf("TCP is held for %v", held.Sub(s.clock))
	}
}

// A fault on one site's own path says nothing about the hub's load.
func TestLoneSiteTakesNoTurn(t *testing.T) {
	for _, over := range []Transport{udp, tcp} {
		s := silentScript(t, 50*ms, 5*sec)
		s.SetReconnectWindow(24 * time.Hour)
		s.Reached(s.clock, over, s.clock.Add(-50*ms))
		s.run(2*sec).want(Handshake, over, 1, 1)
	}

	s := connectedScript(t, tcp, 50*ms).run(10 * sec)
	s.SetReconnectWindow(24 * time.Hour)
	s.Disconnected(s.clock, Reset)
	s.seen.Wanted = true
	s.run(0).Failed(s.clock, tcp, false)
	s.run(10*sec).Reached(s.clock, tcp, s.clock.Add(-50*ms))
	s.run(0).wantHandshakes(0, 1)
}

func TestAnswerCancelsTheTurn(t *testing.T) {
	s := silentScript(t, 50*ms, 5*sec)
	s.Reached(s.clock, tcp, s.clock.Add(-50*ms))
	s.dialer.turn = s.clock.Add(time.Hour) // A random turn might come within the next minute.
	s.dialer.holdUntilTurn()
	s.run(time.Minute).wantHandshakes(0, 0)
	s.seen.Conns[0].Awaiting = time.Time{}
	s.run(sec).wantState(Up)
	s.seen.Conns[0].Awaiting = s.clock
	s.run(5 * sec).wantState(Silent)
	s.Reached(s.clock, tcp, s.clock.Add(-50*ms))
	s.run(2*sec).wantHandshakes(0, 1)
}

// fleetOutage returns a site whose hub has just stopped answering.
func fleetOutage(t *testing.T, window time.Duration) *script {
	s := connectedScript(t, udp, 50*ms)
	s.SetReconnectWindow(window)
	s.seen.Conns[0].Awaiting, s.busy = s.clock, true
	return s
}

func TestProbesBackOffWithTheSizeOfTheFleet(t *testing.T) {
	fleetOutage(t, 0).run(30*sec).want(Ping, udp, 22, 30).want(ProbeAll, tcp, 7, 11)
	fleetOutage(t, sec).run(30*sec).want(Ping, udp, 14, 19).want(ProbeAll, tcp, 6, 9)
	fleetOutage(t, 10*sec).run(30*sec).want(Ping, udp, 5, 5).want(ProbeAll, tcp, 1, 1)

	s := fleetOutage(t, 127*sec).run(4 * time.Minute)
	for op, limit := range map[Op]time.Duration{Ping: maxProbeInterval, ProbeAll: maxFleetSweepInterval} {
		times := append(s.times(op, udp), s.clock)
		for i, at := range times[1:] {
			if pause := at.Sub(times[i]); pause > limit {
				t.Errorf("operation %d paused for %v", op, pause)
			}
		}
	}
}

// A stalled hub resets no connection, so the probes after a reset cannot pile up at one.
func TestResetSiteProbesAsOftenAsOutsideAFleet(t *testing.T) {
	afterReset := func(over Transport, window time.Duration) *script {
		s := connectedScript(t, over, 50*ms).run(10 * sec)
		s.SetReconnectWindow(window)
		s.Disconnected(s.clock, Reset)
		s.seen.Wanted = true
		s.run(0).Failed(s.clock, over, false)
		return s.run(10 * sec)
	}
	afterReset(tcp, 0).want(Probe, tcp, 9, 12)
	afterReset(tcp, 100*sec).want(Probe, tcp, 9, 12)
	afterReset(udp, 100*sec).want(Probe, udp, 3, 3)
}

func TestOnlyAFleetConfirmsItsFallback(t *testing.T) {
	for _, window := range []time.Duration{0, sec} {
		s := fleetOutage(t, window).run(2 * confirmFor)
		began := s.times(ProbeAll, tcp)[0]
		for _, a := range s.log {
			age := a.at.Sub(began)
			want := window > 0 && a.Transport == tcp && age < confirmFor
			if (a.Confirm > 0) != want {
				t.Errorf("with a window of %v, after %v: %+v", window, age, a.Action)
			}
		}
	}
}

func TestDeferredSiteStaysQuietAndThenAsksCheaply(t *testing.T) {
	s := newScript(t)
	s.run(sec)
	s.Deferred(s.clock, time.Minute)
	s.Notified(s.clock, udp)
	s.run(time.Minute-ms).wantHandshakes(0, 0).want(QueryKey, udp, 0, 0).want(Probe, udp, 0, 0).wantState(Refused)
	s.react = func(a Action) {
		if a.Op == Handshake {
			s.Deferred(s.clock, time.Minute)
		}
	}
	s.run(time.Hour).want(Handshake, udp, 10, 15).want(QueryKey, udp, 40, 100)
	s.Deferred(s.clock, time.Minute)
	s.run(75 * sec)
	s.Notified(s.clock, udp)
	s.run(0).wantHandshakes(1, 0)
}

// A clone needs several round trips to take the connection back.
func TestClonesBackOffOnSlowLinks(t *testing.T) {
	s := connectedScript(t, udp, 5*sec)
	for range 10 {
		s.run(20 * sec)
		s.Disconnected(s.clock, Replaced)
		s.Connected(s.clock, 0, udp, true)
	}
	if got := s.dialer.replacedBackoff; got != maxProbeInterval {
		t.Errorf("the pause is %v", got)
	}
}
