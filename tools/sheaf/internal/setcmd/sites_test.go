package setcmd

import (
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/status"
)

func TestOutcome(t *testing.T) {
	c := command{lastUp: map[string]time.Time{"lost": time.Now()}}
	behind := &status.Settings{State: status.SettingsBehind}
	kept := &status.Settings{State: status.SettingsCurrent, Local: []string{"routes", "window"}}
	old := &status.Settings{State: status.SettingsCurrent, Unsupported: []string{"protocols"}}
	slim := &status.Settings{State: status.SettingsCurrent, Local: []string{"redirect"}}
	declining := &status.Settings{State: status.SettingsCurrent, Local: []string{"adopt"}}
	unable := &status.Settings{State: status.SettingsCurrent, Local: []string{"routes", "adopt"}, Why: "declines a route: A; cannot adopt B"}
	for _, test := range []struct {
		peer      engine.PeerSummary
		key, want string
		ok        bool
	}{
		{engine.PeerSummary{Name: "absent", State: "down", Settings: behind}, "hub", "Offline, and updated", true},
		{engine.PeerSummary{Name: "lost", State: "down", Settings: behind}, "hub", "Offline since this command began", true},
		{engine.PeerSummary{State: status.ConditionUp, Settings: kept}, "routes", "skips a route", false},
		{engine.PeerSummary{State: status.ConditionUp, Settings: kept}, "quiet", "In effect", true},
		{engine.PeerSummary{State: status.ConditionUp, Settings: old}, "protocols", "needs an upgrade for protocols", false},
		{engine.PeerSummary{State: status.ConditionUp, Settings: old}, "quiet", "In effect", true},
		{engine.PeerSummary{State: status.ConditionUp, Settings: slim}, "protocols", "firewall rule", true},
		{engine.PeerSummary{State: status.ConditionUp, Settings: slim}, "quiet", "In effect", true},
		{engine.PeerSummary{State: status.ConditionUp, Settings: declining}, "adopt", "adopt = false", false},
		{engine.PeerSummary{State: status.ConditionUp, Settings: unable}, "adopt", "because the site cannot adopt B", false},
		{engine.PeerSummary{State: status.ConditionUp, Settings: unable}, "routes", "because the site declines a route: A", false},
	} {
		if got, ok := c.outcome(&test.peer, []string{test.key}); !strings.Contains(got, test.want) || ok != test.ok {
			t.Errorf("%+v: got %q, %v", test, got, ok)
		}
	}
}
