package health

import (
	"net/netip"
	"regexp"
	"slices"
	"testing"

	"sheaf/engine/fleet/settings"
	"sheaf/engine/observe"
	"sheaf/engine/status"
	"sheaf/engine/status/waycount"
	"sheaf/internal/base/advice"
)

func TestCommandsKnowTheirHost(t *testing.T) {
	turnedAway := func(role settings.Role) Reachability {
		return Reachability{Access: Access{Role: role}, Bypass: &Bypass{Paths: &status.Paths{Direct: 1, DirectWhy: waycount.TurnedAway}}}
	}
	stalled := status.Bridge{Condition: status.BridgeStalled}
	cured := func(devices int, line string) status.WayCount {
		return status.WayCount{Way: status.WayEncrypted, Devices: devices, Cure: `run "` + line + `"`, Commands: &[]status.Command{{Line: line}}}
	}
	for want, evidence := range map[string]interface{ Judge() []status.Verdict }{
		`add-subnet plant PREFIX -c f$`:         atHub(attemptAt(broker, observe.NotAllowed, 0)),
		`hub: sudo sheaf set --reconnect -c f$`: turnedAway(settings.RoleSite),
		`hub: sudo sheaf set --reconnect$`:      turnedAway(settings.RoleHub),
		`"sheaf bridge --install -c f" at`:      Reachability{OwnBridge: stalled},
		`"sheaf bridge --install" at`:           Reachability{PeerBridge: stalled, Access: Access{Peer: "plant"}},
		`; run "sheaf reload -c f"$`:            Savings{Ways: []status.WayCount{cured(1, "sheaf reload")}},
		`\(run "sheaf doctor -c f"\)`:           Savings{Ways: []status.WayCount{{Way: status.WayAtSite, Devices: 5}, cured(1, "sheaf doctor")}},
	} {
		v := evidence.Judge()[0]
		if got := (advice.Shell{Config: "f"}).Text(advice.FromStatus(v.Text+"; "+v.Fix, v.Commands)); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestKindIgnoresNamesAndNumbers(t *testing.T) {
	kind := func(peer string, client netip.Addr, r observe.Result) string {
		e := atHub(attempt(client, r, 0))
		e.Access.Peer = peer
		return e.Judge()[0].Kind
	}
	kinds := []string{kind("north", device.Addr(), observe.NotAllowed), kind("south", device.Addr().Next(), observe.NotAllowed), kind("south", device.Addr(), observe.Refused)}
	if len(slices.Compact(slices.Clone(kinds))) != 2 || kinds[0] != kinds[1] {
		t.Errorf("the kinds are %q, want the first two equal, and two different kinds in all", kinds)
	}
}
