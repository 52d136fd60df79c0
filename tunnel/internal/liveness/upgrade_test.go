package liveness

import (
	"testing"
	"time"
)

const month = 30 * 24 * time.Hour

// A probe has 29 bytes, and an unanswered handshake about 2,500.
func TestBlockedTransportCostsUnderAMegabyteAMonth(t *testing.T) {
	for _, probesPass := range []bool{false, true} {
		for _, lifetime := range []time.Duration{month, time.Hour} {
			s, bytes := connectedScript(t, tcp, 100*ms), 0
			s.react = func(a Action) {
				switch {
				case a.Op == Handshake:
					bytes += 2500
				case a.Op == Probe || a.Op == ProbeAll:
					bytes += 29
					if probesPass {
						s.Reached(s.clock, a.Transport, s.clock)
					}
				}
			}
			for range month / lifetime {
				s.run(lifetime).Disconnected(s.clock, Reset)
				s.Connected(s.clock, 0, tcp, true)
			}
			if bytes < 30*2500 || bytes > 500e3 {
				t.Errorf("probes pass: %v, connections last %v: %d bytes", probesPass, lifetime, bytes)
			}
		}
	}
}

func TestPreferredTransportReturnsAfterAMonth(t *testing.T) {
	s := connectedScript(t, tcp, 100*ms).run(month)
	s.react = func(a Action) {
		if a.Op == Probe || a.Op == ProbeAll {
			s.Reached(s.clock, a.Transport, s.clock)
		}
	}
	s.run(s.cfg.RetryPreferred).want(Handshake, udp, 1, 2)

	s.run(month).RouteChanged(s.clock) // All handshakes of this month have failed.
	s.run(s.cfg.RetryPreferred).want(Handshake, udp, 1, 2)
}
