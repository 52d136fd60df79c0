package set

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine"
	"sheaf/engine/status"
)

func TestOutcome(t *testing.T) {
	c := command{lastUp: map[string]time.Time{"lost": time.Now()}}
	behind := &status.Settings{State: status.SettingsBehind}
	kept := &status.Settings{State: status.SettingsCurrent, Local: []string{"routes", "window"}}
	declining := &status.Settings{State: status.SettingsCurrent, Local: []string{"adopt"}}
	unable := &status.Settings{State: status.SettingsCurrent, Local: []string{"routes", "adopt"}, WhyRoutes: "declines a route: A", WhyAdopt: "cannot adopt B"}
	for _, test := range []struct {
		peer      status.PeerSummary
		key, want string
		ok        bool
	}{
		{status.PeerSummary{Name: "absent", State: "down", Settings: behind}, "hub", "Offline, and updated", true},
		{status.PeerSummary{Name: "lost", State: "down", Settings: behind}, "hub", "Offline since this command began", true},
		{status.PeerSummary{State: status.ConditionUp, Settings: kept}, "routes", "skips a route", false},
		{status.PeerSummary{State: status.ConditionUp, Settings: kept}, "quiet", "In effect", true},
		{status.PeerSummary{State: status.ConditionUp, Settings: declining}, "adopt", "adopt = false", false},
		{status.PeerSummary{State: status.ConditionUp, Settings: unable}, "adopt", "because the site cannot adopt B", false},
		{status.PeerSummary{State: status.ConditionUp, Settings: unable}, "routes", "because the site declines a route: A", false},
	} {
		if got, ok := c.outcome(&test.peer, []string{test.key}); !strings.Contains(got, test.want) || ok != test.ok {
			t.Errorf("%+v: got %q, %v", test, got, ok)
		}
	}
}

func TestUnreadFirewallLimitsAdoption(t *testing.T) {
	current := &status.Settings{State: status.SettingsCurrent}
	peers := []status.PeerSummary{
		{Name: "a", State: status.ConditionUp, Settings: current, Paths: &status.Paths{FirewallFault: "no nft"}},
		{Name: "b", State: status.ConditionUp, Settings: current, Paths: new(status.Paths)},
	}
	for key, want := range map[string]string{
		"adopt": `Accepted, but the site cannot read its firewall (no nft), so run "sudo sheaf doctor" there: 1 site (a)` + "\nIn effect: 1 site (b)\n",
		"quiet": "In effect: 2 sites (a, b)\n",
	} {
		var out strings.Builder
		c := command{out: &out, cfg: new(engine.Config)}
		if complete := c.writeSites(peers, []string{key}); !complete || out.String() != want {
			t.Errorf("%s: got %q, %v", key, out.String(), complete)
		}
	}
}

func TestSiteWithAnUnreadFirewallGetsTimeToFail(t *testing.T) {
	const never = time.Hour
	for _, test := range []struct {
		key, fault      string
		failsAt, waited time.Duration
	}{
		{"adopt", "no nft", 4 * time.Second, 4 * time.Second},
		{"adopt", "no nft", never, trialTime},
		{"adopt", "", never, 0},
		{"quiet", "no nft", never, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			list := func(context.Context) ([]status.PeerSummary, error) {
				settings := &status.Settings{State: status.SettingsCurrent}
				if time.Since(start) >= test.failsAt {
					settings.Local, settings.Why = []string{"adopt"}, "cannot adopt B"
				}
				return []status.PeerSummary{{State: status.ConditionUp, Settings: settings, Paths: &status.Paths{FirewallFault: test.fault}}}, nil
			}
			c, keys := command{out: io.Discard, cfg: new(engine.Config), timeout: defaultTimeout}, []string{test.key}
			peers, _ := list(t.Context())
			peers, err := c.awaitDevices(t.Context(), peers, keys, list)
			if complete := c.writeSites(peers, keys); err != nil || time.Since(start) != test.waited || complete != (test.failsAt == never) {
				t.Errorf("%+v: after %v, complete is %v: %v", test, time.Since(start), complete, err)
			}
		})
	}
}

// A site can confirm its settings before it reports that its devices have moved.
func TestAdoptionIsInEffectOnceTheDevicesHaveMoved(t *testing.T) {
	const never = time.Hour
	for _, test := range []struct {
		key, why        string
		movesAt, waited time.Duration
	}{
		{"adopt", "", 18 * time.Second, 18 * time.Second},
		{"adopt", "the tunnel is down", 3 * time.Second, 3 * time.Second},
		{"adopt", "", never, moveTime},
		{"adopt", "the server refuses the hub", never, 0},
		{"quiet", "", never, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			list := func(context.Context) ([]status.PeerSummary, error) {
				paths := new(status.Paths)
				if time.Since(start) < test.movesAt {
					paths = &status.Paths{Direct: 3, DirectWhy: test.why}
				}
				settings := &status.Settings{State: status.SettingsCurrent}
				return []status.PeerSummary{{State: status.ConditionUp, Settings: settings, Paths: paths}}, nil
			}
			c := command{timeout: defaultTimeout}
			peers, _ := list(t.Context())
			if _, err := c.awaitDevices(t.Context(), peers, []string{test.key}, list); err != nil || time.Since(start) != test.waited {
				t.Errorf("%+v: the command has waited for %v, with the error %v", test, time.Since(start), err)
			}
		})
	}
}

func TestWindowsCannotActOnTLSThatCrossesTheLink(t *testing.T) {
	current := &status.Settings{State: status.SettingsCurrent}
	peers := []status.PeerSummary{
		{Name: "a", State: status.ConditionUp, Settings: current, CrossingTLS: "TLS to b:8883 ends at the hub"},
		{Name: "b", State: status.ConditionUp, Settings: current},
	}
	for key, want := range map[string]string{
		"split.window": "Accepted, but the windows cannot hold messages while TLS to b:8883 ends at the hub: 1 site (a)\nIn effect: 1 site (b)\n",
		"quiet":        "In effect: 2 sites (a, b)\n",
	} {
		var out strings.Builder
		c := command{out: &out, cfg: new(engine.Config)}
		c.writeSites(peers, []string{key})
		if out.String() != want {
			t.Errorf("%s: got %q", key, out.String())
		}
	}
}
