package doctor

import (
	"net/netip"
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/host/hostnet"
	"sheaf/engine/status"
)

func TestNoRouteIsAdvisedForTheHostItself(t *testing.T) {
	var out strings.Builder
	own := netip.MustParsePrefix("10.99.0.1/16")
	d := &doctor{out: &out, net: &hostnet.Network{Addresses: []hostnet.Entry{{Prefix: own, Interface: "sheaf0"}}}}
	d.checkReturnPath(&status.Peer{Symptoms: status.Symptoms{SilentHere: []status.SilentHost{{Host: own.Addr(), From: own.Addr().Next(), Tries: 3}}}}, nil)
	if got := out.String(); !strings.Contains(got, "firewall") || strings.Contains(got, "route") {
		t.Errorf("doctor prints %q, want advice on the firewall and none on routes", got)
	}
}

func TestSilentHostAtAHubMayBeInACloud(t *testing.T) {
	const check = "check of source addresses"
	broker := netip.MustParseAddrPort("10.0.0.6:1883")
	hub := &engine.Config{Listen: ":4747", Sites: new(config.Sites)}
	for name, c := range map[string]struct {
		cfg          *engine.Config
		servers      []netip.AddrPort
		want, absent string
	}{
		"a known server":         {hub, []netip.AddrPort{broker}, `sheaf set adopt+=10.0.0.6:1883" needs no change in the cloud`, "PORT"},
		"an unknown port":        {hub, nil, "adopt+=10.0.0.6:PORT", "1883"},
		"a hub without settings": {&engine.Config{Listen: ":4747"}, nil, check, "adopt"},
		"a site":                 {new(engine.Config), nil, "route", check},
	} {
		var out strings.Builder
		d := &doctor{out: &out, cfg: c.cfg, net: new(hostnet.Network)}
		silent := status.SilentHost{Host: broker.Addr(), From: netip.MustParseAddr("10.77.0.10")}
		d.checkReturnPath(&status.Peer{Name: "plant", Servers: c.servers, Symptoms: status.Symptoms{SilentHere: []status.SilentHost{silent}}}, nil)
		if got := out.String(); !strings.Contains(got, c.want) || strings.Contains(got, c.absent) {
			t.Errorf("%s: got %q, want %q and not %q", name, got, c.want, c.absent)
		}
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
		d := &doctor{out: &out, cfg: cfg, net: &hostnet.Network{}}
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
