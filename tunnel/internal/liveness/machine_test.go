package liveness

import (
	"math/rand/v2"
	"testing"
	"time"

	"sheaf/tunnel/internal/congestion"
)

const (
	udp Transport = iota
	tcp

	ms, sec = time.Millisecond, time.Second
)

// A script drives a machine in virtual time and records its actions.
type script struct {
	*Machine
	t     *testing.T
	clock time.Time
	seen  Observation
	log   []timedAction
	react func(Action)
	busy  bool // Traffic waits all the time.
}

type timedAction struct {
	Action
	at time.Time
}

func newScript(t *testing.T) *script {
	s := &script{t: t, clock: time.Unix(1e9, 0), seen: Observation{CanDial: true, Wanted: true}}
	s.Machine = New(s.clock, Config{
		Datagram: []bool{true, false}, DialTimeout: 20 * sec, FallbackDelay: 3 * sec,
		RetryPreferred: 5 * time.Minute, KeepAlive: 25 * sec, BackoffMin: 250 * ms,
	}, rand.NewPCG(0, 1))
	return s
}

// seeded gives the script other random delays, for tests that repeat it.
func (s *script) seeded(seed int) *script {
	s.random = rand.New(rand.NewPCG(uint64(seed), 1))
	return s
}

func connectedScript(t *testing.T, over Transport, rtt time.Duration) *script {
	s := newScript(t)
	s.seen = Observation{CanDial: true}
	s.seen.Conns[0] = Conn{Path: congestion.Path{RTT: rtt, RTTVar: rtt / 8}, Heard: s.clock, Sent: s.clock}
	s.Connected(s.clock, 0, over, true)
	return s
}

// silentScript returns a connection whose last packet has been unanswered for the given time.
func silentScript(t *testing.T, rtt, outage time.Duration) *script {
	s := connectedScript(t, udp, rtt)
	s.seen.Conns[0].Awaiting, s.busy = s.clock, true
	s.run(outage).wantState(Silent)
	return s
}

// run lets time pass, and replaces the log with the actions of that period.
func (s *script) run(d time.Duration) *script {
	s.log = nil
	for end := s.clock.Add(d); ; {
		if s.busy {
			s.demand = s.clock
		}
		actions, deadline := s.Step(s.clock, s.seen)
		for _, a := range actions {
			s.log = append(s.log, timedAction{a, s.clock})
			if s.react != nil {
				s.react(a)
			}
		}
		switch {
		case len(actions) > 0:
		case deadline.IsZero() || deadline.After(end):
			s.clock = end
			return s
		case !deadline.After(s.clock):
			s.t.Fatal("the deadline is not in the future")
		default:
			s.clock = deadline
		}
	}
}

func (s *script) times(op Op, t Transport) (at []time.Time) {
	for _, a := range s.log {
		if a.Op == op && a.Transport == t {
			at = append(at, a.at)
		}
	}
	return at
}

func (s *script) want(op Op, t Transport, least, most int) *script {
	s.t.Helper()
	if n := len(s.times(op, t)); n < least || n > most {
		s.t.Errorf("operation %d on transport %d happened %d times, want %d to %d", op, t, n, least, most)
	}
	return s
}

func (s *script) wantHandshakes(overUDP, overTCP int) *script {
	s.t.Helper()
	return s.want(Handshake, udp, overUDP, overUDP).want(Handshake, tcp, overTCP, overTCP)
}

func (s *script) wantState(want State) {
	s.t.Helper()
	if got := s.State(); got != want {
		s.t.Errorf("state %d, want %d", got, want)
	}
}

func TestNothingIsDialedUnlessWanted(t *testing.T) {
	s := newScript(t)
	s.seen.Wanted = false
	s.run(time.Hour)
	if len(s.log) > 0 {
		t.Errorf("actions %v", s.log)
	}
}

func TestProgressingHandshakeIsLeftAlone(t *testing.T) {
	s := newScript(t)
	s.run(14*sec).wantHandshakes(1, 0)
	for range 4 {
		s.Progress(s.clock, udp)
		s.Reached(s.clock, udp, s.clock.Add(-10*sec))
		s.Reached(s.clock, tcp, s.clock.Add(-10*sec))
		s.run(maxStall - ms).wantState(Connecting)
		if len(s.log) > 0 {
			t.Fatalf("actions %v", s.log)
		}
	}
	s.run(ms).want(Expire, udp, 1, 1)
}

func TestLostFlightIsRepeatedOnlyAfterALaterProbe(t *testing.T) {
	s := newScript(t)
	began := s.clock
	s.run(sec)
	s.Reached(s.clock, udp, began.Add(-ms))
	s.run(10*sec).wantHandshakes(0, 0)
	s.Reached(s.clock, udp, s.clock.Add(-50*ms))
	s.run(sec).want(Expire, udp, 1, 1).wantHandshakes(1, 0)
}

func TestFallbackAndUpgrade(t *testing.T) {
	s := newScript(t)
	s.run(3*sec-ms).want(ProbeAll, tcp, 0, 0)
	s.run(51*ms).want(ProbeAll, tcp, 1, 1)
	s.Reached(s.clock, tcp, s.clock.Add(-50*ms))
	s.run(sec).wantHandshakes(0, 0).want(Probe, udp, rechecks, rechecks+2)
	s.run(sec).wantHandshakes(0, 1)
	s.Connected(s.clock, 0, tcp, true)
	s.seen.Wanted = false
	s.run(firstUpgrade).want(ProbeAll, udp, 1, 1).wantHandshakes(0, 0)
	s.Reached(s.clock, udp, s.clock)
	s.run(0).wantHandshakes(1, 0).wantState(Up)
}

func TestAbsentPeerCostsFewHandshakes(t *testing.T) {
	for metered, most := range map[bool]int{false: 60, true: 20} {
		s := newScript(t)
		s.cfg.Metered, s.busy = metered, true
		s.run(24*time.Hour).want(Handshake, udp, 8, most).want(Handshake, tcp, 0, 0).want(Probe, udp, 1500, 3600)
	}
}

func TestOutageKeepsTheConnection(t *testing.T) {
	for _, rtt := range []time.Duration{ms, 600 * ms, 10 * sec} {
		s := silentScript(t, rtt, time.Hour)
		s.wantHandshakes(0, 0).want(Suspend, udp, 1, 1).want(Abandon, udp, 0, 0).want(Ping, udp, 120, 200)
		pings := s.times(Ping, udp)
		for i, at := range pings[1:] {
			// The ping and the data behind it take another one and a half round trips.
			if gap, age := at.Sub(pings[i]), pings[i].Sub(s.seen.Conns[0].Awaiting); gap > rtt/2+min(max(2*sec, age/10), 30*sec) {
				t.Errorf("round trip %v: a gap of %v after %v", rtt, gap, age)
			}
		}
		if next := s.NextAttempt().Sub(s.clock); next <= 0 || next > maxProbeInterval {
			t.Errorf("the next attempt is in %v", next)
		}
		s.seen.Conns[0].Awaiting = time.Time{}
		s.run(0).want(StopDialing, udp, 1, 1).wantState(Up)
	}
	silentScript(t, ms, Retention).want(Abandon, udp, 0, 0).run(sec).want(Abandon, udp, 1, 1)
}

func TestSilentConnectionIsReplacedOnlyIfItStaysSilent(t *testing.T) {
	for handshakes, recovers := range []bool{true, false} {
		s := silentScript(t, 100*ms, time.Minute)
		s.Reached(s.clock, tcp, s.clock.Add(-100*ms))
		s.Reached(s.clock, udp, s.clock.Add(-100*ms))
		s.run(sec).want(Ping, udp, rechecks, rechecks+1).wantHandshakes(0, 0)
		if recovers {
			s.seen.Conns[0].Awaiting = time.Time{}
		}
		s.run(sec).wantHandshakes(handshakes, 0)
	}
}

func TestOneWayFailureIsNoticed(t *testing.T) {
	s := connectedScript(t, udp, 100*ms)
	s.seen.Conns[0].Awaiting = s.clock
	for _, want := range []State{Suspect, Suspect, Suspect, Suspect, Silent} {
		s.seen.Conns[0].Heard = s.clock
		s.run(sec).wantState(want)
	}
}

func TestTriggeredProbesAreRateLimited(t *testing.T) {
	s := silentScript(t, 100*ms, 10*time.Minute)
	for _, want := range []int{1, 0} {
		s.RouteChanged(s.clock)
		s.Notified(s.clock, udp)
		s.run(0).want(Ping, udp, want, want)
	}
	for i := range wakeBurst + 1 {
		s.run(minProbeInterval)
		s.Wake(s.clock)
		s.run(0).want(Ping, udp, 1-i/wakeBurst, 1-i/wakeBurst)
	}
}

func TestRefusal(t *testing.T) {
	s := newScript(t)
	s.react = func(a Action) {
		if a.Op == Handshake {
			s.Failed(s.clock, a.Transport, true)
		}
	}
	s.run(24*time.Hour).want(Handshake, udp, 12, 20).want(QueryKey, udp, 1500, 1800).wantState(Refused)
	for _, want := range []int{1, 0} { // A forged notification costs one handshake per pause.
		s.Notified(s.clock, udp)
		s.run(sec).wantHandshakes(want, 0)
	}
	s.Reconfigured(s.clock)
	s.run(0).wantHandshakes(1, 0)
}

func TestRedialDependsOnTheCause(t *testing.T) {
	for cause, want := range map[Cause]int{Reset: 1, Gone: 0} {
		s := connectedScript(t, udp, 100*ms).run(time.Minute)
		s.Disconnected(s.clock, cause)
		s.seen.Wanted = true
		s.run(10*sec).wantHandshakes(want, 0)
		s.Notified(s.clock, udp)
		s.run(0).wantHandshakes(1-want, 0)
	}
}

func TestClonedKeyBacksOff(t *testing.T) {
	s := newScript(t)
	s.react = func(a Action) {
		if a.Op == Handshake {
			s.Connected(s.clock, 0, udp, true)
			s.Disconnected(s.clock, Replaced)
		}
	}
	s.run(10*time.Minute).want(Handshake, udp, 20, 35)
}

func TestListenerNotifiesAfterItsStart(t *testing.T) {
	s := newScript(t)
	s.seen.CanDial = false
	s.run(0).want(Notify, udp, 1, 1)
	s.run(notifyFor).want(Notify, udp, 8, 12)
	s.run(time.Hour).want(Notify, udp, 0, 0)
}

func TestListenerOfAFleetNotifiesLater(t *testing.T) {
	s := newScript(t)
	s.seen.CanDial = false
	s.DelayNotify(10 * sec)
	s.run(10*sec-ms).want(Notify, udp, 0, 0)
	s.run(ms).want(Notify, udp, 1, 1)
	s.run(notifyFor).want(Notify, udp, 8, 12)
}

func TestBlackHoleEndsTheConnection(t *testing.T) {
	s := connectedScript(t, udp, ms)
	s.seen.Conns[0].BlackHole = true
	s.run(sec).want(LeavePath, udp, 1, 1)
}

func TestOverdueDataCausesOnePing(t *testing.T) {
	for arrivals, want := range map[int]int{cadenceGaps: 0, cadenceGaps + 1: 1} {
		s := connectedScript(t, udp, ms)
		for range arrivals {
			s.seen.Data = s.clock
			s.run(sec).want(Ping, udp, 0, 0)
		}
		s.run(2*time.Minute).want(Ping, udp, want, want)
	}
}

func TestKeepaliveFitsTheBinding(t *testing.T) {
	s := connectedScript(t, udp, ms)
	for _, lifetime := range []time.Duration{time.Hour, 120 * sec, 30 * sec, 20 * sec, 7 * sec} {
		s.react = func(a Action) {
			if a.Op == TestBinding {
				s.BindingTested(s.clock, a.Delay < lifetime)
			}
		}
		s.run(2 * time.Hour)
		if s.interval >= lifetime || s.interval > s.idleLimit() || s.interval < min(lifetime*4/5, s.idleLimit()) {
			t.Errorf("the interval is %v for a binding that lasts %v", s.interval, lifetime)
		}
	}
}

// After any sequence of events the machine runs one handshake per transport at most, and
// still dials a peer that is wanted.
func TestRandomEvents(t *testing.T) {
	for seed := range uint64(300) {
		r, s := rand.New(rand.NewPCG(seed, 0)), newScript(t).seeded(int(seed))
		var running [2]bool
		s.react = func(a Action) {
			switch a.Op {
			case Handshake, Expire:
				if running[a.Transport] == (a.Op == Handshake) {
					t.Fatalf("seed %d: operation %d with handshakes %v", seed, a.Op, running)
				}
				running[a.Transport] = a.Op == Handshake
			case StopDialing:
				clear(running[:])
			}
		}
		for range 60 {
			over, flag := Transport(r.IntN(2)), r.IntN(2) == 0
			events := []func(){
				func() { s.Connected(s.clock, 0, over, flag) },
				func() { s.Disconnected(s.clock, Cause(r.IntN(int(Stopped)+1))) },
				func() { s.SetReconnectWindow(time.Duration(r.IntN(128)) * sec) },
				func() { s.Reached(s.clock, over, s.clock.Add(-ms)) },
				func() { s.Progress(s.clock, over) },
				func() { s.Failed(s.clock, over, flag); running[over] = false },
				func() { s.Notified(s.clock, udp) },
				func() { s.RouteChanged(s.clock) },
				func() { s.Reconfigured(s.clock) },
				func() { s.Wake(s.clock) },
				func() { s.seen.Wanted = flag },
				func() { s.seen.Conns[0].Awaiting = s.clock },
			}
			events[r.IntN(len(events))]()
			s.run(ms << r.IntN(16))
		}
		s.Disconnected(s.clock, Gone)
		s.seen.Wanted = true
		s.run(time.Hour).want(Handshake, udp, 1, 20).want(ProbeAll, tcp, 1, 60)
	}
}

func TestResetOfOldTCPConnectionKeepsItsReplacement(t *testing.T) {
	s := connectedScript(t, tcp, 50*ms)
	s.seen.Conns[0].Awaiting = s.clock
	s.run(10 * sec).wantState(Silent)
	s.Reached(s.clock, tcp, s.clock.Add(-50*ms))
	s.run(sec).wantHandshakes(0, 1)
	s.Progress(s.clock, tcp)
	s.seen.Conns[0].Awaiting, s.seen.Conns[0].Heard, s.seen.Wanted = time.Time{}, s.clock, true
	s.run(ms).want(StopDialing, udp, 0, 0).wantHandshakes(0, 0)
}

// A busy listener answers probes sooner than handshakes, and must not get more of those.
func TestBusyListenerGetsTime(t *testing.T) {
	s := newScript(t).run(100 * ms)
	s.Reached(s.clock, udp, s.clock.Add(-ms))
	s.run(1900*ms-1).want(Expire, udp, 0, 0)
	s.run(1).want(Expire, udp, 1, 1)
}

// A listener that starts just after the initiator misses the first flight, and then answers the
// probes of both transports.
func TestFirstRetryKeepsHeadStart(t *testing.T) {
	s := newScript(t)
	s.run(sec).wantHandshakes(1, 0)
	s.Reached(s.clock, udp, s.clock)
	s.Reached(s.clock, tcp, s.clock)
	s.run(2*sec).wantHandshakes(1, 0)
	s.run(3*sec).wantHandshakes(0, 1)
}

// A damaged length field leaves both ends of a TLS handshake waiting for more bytes.
func TestStalledTCPHandshakeEndsSoonOnAKnownPath(t *testing.T) {
	for _, c := range []struct {
		path          congestion.Path
		first, second time.Duration
	}{
		{congestion.Path{RTT: 50 * ms, Rate: 1e6}, 5 * sec, 20 * sec},
		{congestion.Path{RTT: 250 * ms, Rate: 2048}, 6*sec + 4*sec, 20 * sec},
		{congestion.Path{RTT: 50 * ms, Rate: 400}, 20 * sec, 20 * sec},
		{congestion.Path{}, 20 * sec, 20 * sec},
	} {
		s := connectedScript(t, tcp, 0)
		s.seen.Conns[0].Path = c.path
		s.run(sec).Disconnected(s.clock, Reset)
		s.seen.Wanted = true
		s.react = func(a Action) {
			if a.Transport == tcp && (a.Op == Probe || a.Op == ProbeAll) {
				s.Reached(s.clock, tcp, s.clock)
			} else if a.Transport == tcp && a.Op == Handshake {
				s.Progress(s.clock, tcp)
			}
		}
		s.run(time.Minute)
		began, ended := s.times(Handshake, tcp), s.times(Expire, tcp)
		if first, second := ended[0].Sub(began[0]), ended[1].Sub(began[1]); first != c.first || second != c.second {
			t.Errorf("path %+v: the handshakes ended after %v and %v", c.path, first, second)
		}
		s.Connected(s.clock, 0, tcp, true)
		if got := s.dialer.leastStall(tcp); got != c.first {
			t.Errorf("path %+v: the limit is %v after the next connection", c.path, got)
		}
	}
}
