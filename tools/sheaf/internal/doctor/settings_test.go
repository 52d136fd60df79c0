package doctor

import (
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/status"
)

func TestDeclinedRouteIsAWarningAtBothEnds(t *testing.T) {
	for why, warnings := range map[string]uint64{"": 0, "declines a route: 10.2.0.0/24 is one of this host's own networks": 1} {
		s := &status.Settings{State: status.SettingsCurrent, Local: []string{"routes"}, Why: why, WhyRoutes: why}
		for end, running := range map[string]*engine.Status{"site": {Settings: s}, "hub": {Peers: []status.Peer{{Name: "pump", Settings: s}}}} {
			var out strings.Builder
			d := &doctor{cfg: new(engine.Config), out: &out, running: running}
			d.checkSettings()
			if d.warnings != warnings || !strings.Contains(out.String(), why) {
				t.Errorf("the %s has %d warnings for %q: %s", end, d.warnings, why, &out)
			}
		}
	}
}
