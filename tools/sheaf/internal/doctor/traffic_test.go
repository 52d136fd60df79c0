package doctor

import (
	"net/netip"
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/base/machine"
)

func TestNoRouteIsAdvisedForTheHostItself(t *testing.T) {
	var out strings.Builder
	own := netip.MustParsePrefix("10.99.0.1/16")
	d := &doctor{out: &out, net: &machine.Network{Addresses: []machine.Entry{{Prefix: own, Interface: "sheaf0"}}}}
	d.checkReturnPath(&status.Peer{Symptoms: status.Symptoms{SilentHere: []status.SilentHost{{Host: own.Addr(), From: own.Addr().Next(), Tries: 3}}}}, nil)
	if got := out.String(); !strings.Contains(got, "firewall") || strings.Contains(got, "route") {
		t.Error(got)
	}
}

func TestRouteBackCoversTheWholeMap(t *testing.T) {
	refused := []status.RefusedSubnet{
		{Prefix: netip.MustParsePrefix("10.128.0.0/16"), Reason: status.RefusedMap},
		{Prefix: netip.MustParsePrefix("10.0.0.0/12"), Reason: status.RefusedRemoved},
	}
	cfg := &engine.Config{Peers: []engine.Peer{{Map: map[string]string{"192.168.1.0/24": "10.128.7.0/24", "192.168.2.0/24": "10.1.0.0/24"}}}}
	for client, want := range map[string]string{"10.128.7.10": "10.128.0.0/16", "10.128.5.10": "10.128.5.0/24", "10.1.0.10": "10.1.0.0/24"} {
		var out strings.Builder
		d := &doctor{out: &out, cfg: cfg, net: &machine.Network{}}
		silent := status.SilentHost{Host: netip.MustParseAddr("10.2.0.10"), From: netip.MustParseAddr(client)}
		d.checkReturnPath(&status.Peer{
			Allowed:  []string{"10.128.7.0/24", "10.128.5.0/24", "10.1.0.0/24"},
			Symptoms: status.Symptoms{SilentHere: []status.SilentHost{silent}},
		}, refused)
		if got := out.String(); !strings.Contains(got, "a route to "+want+" via") {
			t.Errorf("for %s, want a route to %s: %s", client, want, got)
		}
	}
}
