package steer

import (
	"net/netip"
	"testing"
	"time"

	"sheaf/engine/host/hostconns"
)

func TestStartBeforeTheTunnelIsUp(t *testing.T) {
	const prompts = " SA>10.1.0.10 SA>10.1.0.10 SA>10.1.0.10 "
	orphan, direct := tracked(device, ""), tracked(neighbour(0), "198.51.100.2:9")
	for name, test := range map[string]struct {
		conns                []hostconns.Conn
		wasKilled, isBlocked bool
		want                 string
	}{
		"no connection":                 {want: "rules:2 rules:2"},
		"connection from another LAN":   {conns: []hostconns.Conn{tracked(endpoint("10.1.9.10:1"), "")}, want: "rules:2 rules:2"},
		"direct connection":             {conns: []hostconns.Conn{direct}},
		"direct connection without NAT": {conns: []hostconns.Conn{orphan}},
		"blocked port":                  {isBlocked: true},
		"crash":                         {conns: []hostconns.Conn{orphan}, wasKilled: true, want: "rules:2" + prompts + "rules:2"},
		"crash and direct connection":   {conns: []hostconns.Conn{orphan, direct}, wasKilled: true, want: "rules:2" + prompts + "rules:0"},
	} {
		t.Run(name, func(t *testing.T) {
			runSite(t, nil, func(s *testSite) {
				s.conns, s.cfg.Paths = test.conns, s.paths()
				if test.wasKilled {
					s.cfg.Orphaned = []netip.AddrPort{broker}
				}
				s.isBlocked.Store(test.isBlocked)
				s.setDown(true)
				s.Configure(newSurvey(broker))
				s.want(time.Minute, test.want)
				if got := s.Status()[0]; got.Tunnel || got.Why != whyDown {
					s.t.Errorf("the status is %+v", got)
				}
			})
		})
	}
}

func TestGatewayThatCannotEndConnectionsListsNoneAtItsStart(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.Site.mu.Lock()
		defer s.Site.mu.Unlock()
		s.start(s.now(), &server{address: broker, plan: Plan{Sources: newSurvey(broker).Subnets}})
		if n := s.listings.Load(); n != 0 {
			t.Errorf("the start has listed the connections %d times, want 0", n)
		}
	})
}
