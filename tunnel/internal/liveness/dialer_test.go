package liveness

import (
	"testing"
	"time"
)

func TestQueueingDelayIsNotMultipliedIntoTheStallLimit(t *testing.T) {
	const first = 2 * sec
	for rtt, limits := range map[time.Duration][]time.Duration{
		125 * ms: {10 * sec, 11 * sec, 19 * sec, 35 * sec, 48 * sec, 48 * sec},
		2 * sec:  {48 * sec},
		0:        {48 * sec},
	} {
		s := connectedScript(t, udp, rtt).run(time.Minute)
		s.Disconnected(s.clock, Reset)
		s.seen.Wanted = true
		for _, limit := range limits {
			for s.State() != Connecting {
				s.run(ms)
			}
			s.run(first-s.clock.Sub(s.dialer.attempts[udp].started)).Progress(s.clock, udp)
			s.run(limit-1).want(Expire, udp, 0, 0)
			s.run(1).want(Expire, udp, 1, 1)
			s.Reached(s.clock, udp, s.clock)
		}
	}
}

func TestRepeatedSYNDoesNotCountAsRoundTrip(t *testing.T) {
	for delay, probes := range map[time.Duration]int{synTimeout - ms: 0, synTimeout: 1, 15 * sec: 1} {
		s := newScript(t).run(19 * sec)
		s.Reached(s.clock, tcp, s.clock.Add(-delay))
		s.run(50*ms).want(Probe, tcp, probes, probes)
		if s.Reached(s.clock, tcp, s.clock.Add(-delay/2-ms)) {
			t.Errorf("after %v: an answer that is hardly quicker changed the plan", delay)
		}
		s.Reached(s.clock, tcp, s.clock.Add(-50*ms))
		s.run(3*minTimeout).wantHandshakes(0, probes)
	}
}

// A server without the peer's key answers probes too, so they must not choose the next address.
func TestAnsweredHandshakeIsRetriedWithoutProbes(t *testing.T) {
	for metered, most := range map[bool]int{false: 95, true: 60} {
		s := newScript(t)
		s.cfg.Metered = metered
		s.react = func(a Action) {
			if a.Op == Handshake {
				s.Progress(s.clock, udp)
				s.Failed(s.clock, udp, false)
			}
		}
		s.run(24*time.Hour).want(Handshake, udp, 40, most).want(Probe, udp, 0, 0).want(ProbeAll, udp, 0, 0).wantState(Down)
		times := s.times(Handshake, udp)
		for i, at := range times[1:] {
			if pause, age := at.Sub(times[i]), times[i].Sub(times[0]); pause > quickRetries+age/3 {
				t.Errorf("a pause of %v after %v", pause, age)
			}
		}
	}
}

func TestLongDeferralIsNotExtended(t *testing.T) {
	s := newScript(t).run(sec)
	s.cfg.Metered = true
	for range 5 {
		s.Deferred(s.clock, maxDeferredInterval)
		s.run(maxDeferredInterval-ms).wantHandshakes(0, 0)
		if wait := s.NextAttempt().Sub(s.clock); wait > maxDeferredInterval/4+ms {
			t.Errorf("the next attempt is %v late", wait)
		}
	}
}

// Over QUIC, a gateway is connected for a moment before it is deferred.
func TestOutrankedGatewayKeepsThePeersPace(t *testing.T) {
	for _, connects := range []bool{false, true} {
		s := newScript(t).run(sec)
		for range 10 {
			if connects {
				s.Connected(s.clock, 0, udp, true)
				s.Disconnected(s.clock, Replaced)
			} else {
				s.Failed(s.clock, udp, true)
			}
			s.Outranked(s.clock, 8*sec)
			s.run(8*sec-ms).wantHandshakes(0, 0)
			s.run(2*sec+ms).want(Handshake, udp, 1, 1)
		}
	}
}

// The kernel repeats a SYN after pauses that double, so a handshake from an outage may wait long after its end.
func TestRepeatedSYNDoesNotProlongALostHandshake(t *testing.T) {
	s := connectedScript(t, tcp, 100*ms).run(time.Minute)
	s.Disconnected(s.clock, Reset)
	s.seen.Wanted = true
	s.run(10*sec).want(Handshake, tcp, 1, 1)
	s.Reached(s.clock, tcp, s.clock.Add(-7*sec))
	s.run(100*ms).want(Probe, tcp, 1, 1)
	s.Reached(s.clock, tcp, s.clock.Add(-100*ms))
	s.run(sec).want(Expire, tcp, 1, 1).want(Handshake, tcp, 1, 1)
}
