package steer

import (
	"net/netip"
	"testing"

	"sheaf/engine/adoption/pathrace"
)

// A testInspector denies every client the direct path while the site's firewall is set to block.
type testInspector struct{ site *testSite }

func (i testInspector) Inspect(_, _ netip.AddrPort) (pathrace.Access, string) {
	if i.site.isBlocked.Load() {
		return pathrace.AccessNone, "the firewall denies it"
	}
	return pathrace.AccessAll, ""
}

func TestLimitLeavesTheStatusWithItsCause(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.cfg.Paths = s.paths()
		s.cfg.Paths.Inspector = testInspector{s}
		s.Configure(newSurvey(broker))
		s.want(sec, "rules:2 rules:2")

		s.isBlocked.Store(true)
		access := raceObserver{s.Site, s.server(broker)}.Access(device)
		if limit := s.Status()[0].DirectLimit; access != pathrace.AccessNone || limit == "" {
			t.Errorf("the device has the access %d and the limit %q, want none and a reason", access, limit)
		}

		s.isBlocked.Store(false)
		s.want(pollInterval, "")
		if limit := s.Status()[0].DirectLimit; limit != "" {
			t.Errorf("the status still has the limit %q, want none", limit)
		}
	})
}
