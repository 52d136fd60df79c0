package liveness

import (
	"testing"
	"time"
)

// restartScript returns a site whose hub has just announced its restart.
func restartScript(t *testing.T, seed int, window time.Duration) *script {
	s := connectedScript(t, udp, 50*ms).seeded(seed)
	s.SetReconnectWindow(window)
	s.run(10 * sec)
	s.Restarting(s.clock)
	s.Disconnected(s.clock, Stopped)
	s.seen.Wanted = true
	return s
}

// The hub notifies nobody here, as if it had no state file.
func TestThousandSitesAreBackInTimeAfterARestart(t *testing.T) {
	const window = 10 * sec
	for _, downtime := range []time.Duration{sec, 4 * sec, restartTime - ms} {
		var longest time.Duration
		for seed := range 1000 {
			s := restartScript(t, seed, window)
			began := s.clock
			s.react = func(a Action) {
				isProbe := a.Op == Probe || a.Op == ProbeAll
				if (isProbe || a.Op == Handshake) && !s.clock.Before(s.BackBy()) {
					t.Fatalf("site %d, hub down for %v: the wait has ended after %v, before operation %d at %v",
						seed, downtime, s.BackBy().Sub(began), a.Op, s.clock.Sub(began))
				}
				if isProbe && a.Transport == udp && s.clock.Sub(began) >= downtime {
					s.Reached(s.clock, udp, s.clock)
				}
			}
			for s.State() != Connecting {
				s.run(100 * ms)
			}
			longest = max(longest, s.clock.Sub(began))
		}
		t.Logf("hub down for %v: the last handshake begins after %v", downtime, longest)
		if limit := downtime + window/probesPerWindow + window + 100*ms; longest > limit {
			t.Errorf("hub down for %v: the last handshake begins after %v, want at most %v", downtime, longest, limit)
		}
	}
}

func TestWaitForARestartEndsIfThePeerStaysAway(t *testing.T) {
	for window, want := range map[time.Duration]time.Duration{0: 10 * sec, 10 * sec: 12 * sec, 125 * sec: 35 * sec} {
		s := restartScript(t, 0, window)
		began := s.clock
		s.run(want)
		s.Notified(s.clock, udp) // This is too late.
		if got := s.BackBy().Sub(began); got != want {
			t.Errorf("with a window of %v, the site waits for %v, want %v", window, got, want)
		}
	}
}

func TestWaitForARestartIsBounded(t *testing.T) {
	const window = 10 * sec
	for name, prolong := range map[string]func(*script){
		"a busy peer":       func(s *script) { s.Busy(s.clock, udp) },
		"repeated goodbyes": func(s *script) { s.Restarting(s.clock) },
	} {
		s := restartScript(t, 0, window)
		began := s.clock
		s.run(0).Notified(s.clock, udp)
		for s.run(sec); s.clock.Before(s.BackBy()); s.run(sec) {
			prolong(s)
		}
		if got, want := s.BackBy().Sub(began), restartTime+window+maxBusyWindow; got != want {
			t.Errorf("with %s, the site waits for %v, want %v", name, got, want)
		}
	}
}
