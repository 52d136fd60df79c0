package steer

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"sheaf/netstack/tun"
)

func (h testHost) Overridden(netip.AddrPort) ([]netip.Prefix, error) {
	h.site.mu.Lock()
	defer h.site.mu.Unlock()
	return h.site.overridden, nil
}

func (s *testSite) override(clients ...netip.Prefix) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.overridden = clients
}

func TestDeviceFollowsAnotherRule(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.open()
		s.connect(neighbour(0))
		s.connectDirectly(1)
		s.override(prefix("10.1.0.10/32"))
		s.want(time.Minute, "R101>192.0.2.2 R501>10.1.0.10")
		s.wantProblem("takes the packets from 10.1.0.10/32")
		if devices, _ := s.Direct(); devices != 1 {
			s.t.Errorf("%d devices are direct", devices)
		}
		s.override()
		s.want(time.Minute, "SA>10.1.0.10 SA>10.1.0.10 SA>10.1.0.10 rules:2")
		s.wantProblem("")
	})
}

func TestStatusOmitsOverriddenSources(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.open()
		sources := s.Status()[0].From
		for left := range sources {
			s.override(sources[left:]...)
			time.Sleep(pollInterval)
			if got := s.Status()[0]; len(got.From) != left || got.Tunnel != (left > 0) || !got.Problem || !got.Overridden {
				s.t.Errorf("with %d sources left, the status is %+v", left, got)
			}
		}
	})
}

func TestStatusSaysWhetherAnotherRuleKeepsTheHostFromSteering(t *testing.T) {
	for err, want := range map[error]bool{errStuck: false, fmt.Errorf("%w wins", tun.ErrEarlierRule): true} {
		runSite(t, nil, func(s *testSite) {
			s.open()
			s.failSteering(err)
			s.Configure(newSurvey())
			time.Sleep(time.Minute)
			s.Configure(newSurvey(broker))
			time.Sleep(5 * sec)
			if got := s.Status()[0]; !got.Problem || got.Overridden != want {
				s.t.Errorf("after %q, the status is %+v, want a problem and Overridden = %v", err, got, want)
			}
		})
	}
}

func TestFirewallIsNotBlamedForAnotherRule(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		k := s.watchPackets(false, nil)
		s.want(sec/2, "rules:2 rules:2")
		s.override(prefix("10.1.0.0/24"))
		k.forward(device, 10, sec)
		s.want(time.Minute, "")
		s.wantProblem("takes the packets from 10.1.0.0/24")
	})
}
