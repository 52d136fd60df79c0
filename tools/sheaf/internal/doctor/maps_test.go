package doctor

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/host/hostnet"
	"sheaf/engine/status"
)

func TestServerInAMapIsNamed(t *testing.T) {
	const inSubnet, inRange = "lies in 10.128.0.0/24, to which the hub maps 192.168.1.0/24 of plant", "lies in 10.128.0.0/16, which this hub blocks"
	refused := []status.RefusedSubnet{
		{Prefix: netip.MustParsePrefix("10.128.0.0/16"), Reason: status.RefusedMap},
		{Prefix: netip.MustParsePrefix("10.129.0.0/16"), Reason: status.RefusedRemoved},
	}
	cfg := &engine.Config{Peers: []engine.Peer{{Name: "plant", Map: map[string]string{"192.168.1.0/24": "10.128.0.0/24"}}}}

	for _, c := range []struct {
		server, route, want string
		isCause             bool
	}{
		{"10.128.0.3:1883", "0.0.0.0/0", inSubnet, false},
		{"10.128.0.3:1883", "0.0.0.0/1", inSubnet, false}, // A VPN has replaced the default route.
		{"10.128.0.3:1883", "10.128.0.0/14", inSubnet, true},
		{"10.128.0.3:1883", "10.128.0.0/25", "", false},
		{"10.128.2.7:1883", "0.0.0.0/0", inRange, true},
		{"10.128.2.7:1883", "10.128.0.0/15", inRange, true},
		{"10.128.2.7:1883", "10.128.0.0/16", "", false},
		{"10.129.0.1:1883", "0.0.0.0/0", "", false},
	} {
		var out strings.Builder
		routes := []hostnet.Entry{{Prefix: netip.MustParsePrefix(c.route), Interface: "eth0"}}
		d := &doctor{out: &out, cfg: cfg, net: &hostnet.Network{Routes: routes}}
		d.checkMaps(netip.MustParseAddrPort(c.server), refused)

		isCause := slices.ContainsFunc(d.problems, func(p problem) bool { return !p.isHarmless })
		if got := out.String(); !strings.Contains(got, c.want) || (got == "") != (c.want == "") || isCause != c.isCause || d.failures > 0 {
			t.Errorf("%s with a route to %s: got %q as a cause: %v, want the warning %q as a cause: %v", c.server, c.route, got, isCause, c.want, c.isCause)
		}
	}
}

func TestOnlyFailedAndAdoptedServersAreLookedUpInMaps(t *testing.T) {
	server := func(port uint16) netip.AddrPort { return netip.AddrPortFrom(netip.MustParseAddr("10.128.0.3"), port) }
	named, down, adopted, working := server(1), server(2), server(3), server(4)
	d := &doctor{net: new(hostnet.Network), failedTrials: []netip.AddrPort{named, down}, running: &engine.Status{
		Peers:   []status.Peer{{Servers: []netip.AddrPort{working, down}, Verdicts: []status.Verdict{{Server: down}}}},
		Adopted: []status.AdoptedServer{{Addresses: []netip.AddrPort{adopted}}},
	}}

	d.cfg = &engine.Config{Listen: ":4748"}
	if got, want := d.serversToLocate(), []netip.AddrPort{named, down, adopted}; !slices.Equal(got, want) {
		t.Errorf("the servers are %v, want %v", got, want)
	}

	d.cfg = new(engine.Config)
	if got := d.serversToLocate(); len(got) > 0 {
		t.Errorf("the servers of a gateway that is no hub are %v, want none", got)
	}
}
