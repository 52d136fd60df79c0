package doctor

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/engine/status/waycount"
	"sheaf/tools/sheaf/internal/firewall"
)

var adoptedServer, adoptedLAN = netip.MustParseAddrPort("192.0.2.2:8883"), netip.MustParsePrefix("10.1.0.0/24")

func forwardChain(rules string) string {
	return "table inet fw {\nchain c {\ntype filter hook forward priority 0; policy drop;\nct state established accept\n" + rules + "\n}\n}\n"
}

func TestSteeringFindings(t *testing.T) {
	from := []netip.Prefix{netip.MustParsePrefix("10.99.0.2/32"), adoptedLAN}
	tunnel := status.Steering{Server: adoptedServer, Tunnel: true, From: from}
	givenBack := status.Steering{Server: adoptedServer, Tunnel: true, From: from[:1], Why: "x", Problem: true, Return: time.Time{}.Add(time.Hour)}
	for _, test := range []struct {
		steering          status.Steering
		slim              bool
		rules, want, omit string
	}{
		{steering: tunnel, want: "ok adoption TCP to 192.0.2.2:8883 uses the tunnel, from 10.99.0.2/32", omit: "warn"},
		{steering: tunnel, rules: forwardChain(""), want: "FAIL adoption devices cannot reach 192.0.2.2:8883: chain c", omit: "ok"},
		{steering: status.Steering{Server: adoptedServer, From: from, Why: "the tunnel is down"}, want: "warn adoption 192.0.2.2:8883 uses the direct path, because the tunnel is down", omit: "ok"},
		{steering: status.Steering{Server: adoptedServer, Why: "x", Problem: true}, want: "adopt-=", omit: "ok"},
		{steering: status.Steering{Server: adoptedServer, Tunnel: true, From: from, Direct: 2, DirectWhy: "a ban"}, want: "; 2 devices on the direct path: a ban", omit: "ok"},
		{steering: status.Steering{Server: adoptedServer, Tunnel: true, From: from, Direct: 1, DirectWhy: waycount.ClosesAfterLogin}, want: "send a DISCONNECT", omit: "ok"},
		{steering: status.Steering{Server: adoptedServer, Tunnel: true, From: from, NeedsTLS: true}, want: `fallback = "plain" under [tun]`, omit: "warn"},
		{steering: status.Steering{Server: adoptedServer, From: from, Why: "x", NeedsTLS: true}, want: "because x; only TLS may take the direct path", omit: "uses"},
		{steering: status.Steering{Server: adoptedServer, From: from, Why: "x", DirectLimit: "y"}, want: "because x; y", omit: "ok"},
		{steering: givenBack, want: "next try in 1 h", omit: "ok"},
		{steering: givenBack, want: "join --refresh", omit: "ok"},
		{steering: tunnel, slim: true, want: "ok adoption", omit: "warn"},
	} {
		var out strings.Builder
		h := newFakeHost(t)
		h.host.slim, h.outputs = test.slim, map[string]string{"nft list ruleset": test.rules}
		cfg := &engine.Config{Split: &config.Split{Redirect: 4748}, TUN: &config.TUN{Address: engine.Prefixes{{Prefix: from[0]}}}}
		d := &doctor{host: h.host, cfg: cfg, out: &out, running: &engine.Status{Steering: []status.Steering{test.steering}}}
		d.checkSteering(t.Context())
		if got := strings.Join(strings.Fields(out.String()), " "); !strings.Contains(got, test.want) || strings.Contains(got, test.omit+" ") {
			t.Errorf("got %q, want %q without %q", got, test.want, test.omit)
		}
	}
}

// A broker that limits the hub's connections lets some devices use the tunnel.
func TestDirectDevicesOfAReportedServerAreNoFault(t *testing.T) {
	for _, test := range []struct {
		steering status.Steering
		want     string
	}{
		{status.Steering{Direct: 2, Problem: true}, "skip"},
		{status.Steering{Direct: 2, Tunnel: true}, "skip"},
		{status.Steering{Direct: 2, Tunnel: true, Problem: true, Why: "a subnet is left out"}, "warn"},
	} {
		var out strings.Builder
		test.steering.Server = adoptedServer
		running := &engine.Status{Steering: []status.Steering{test.steering}, Peers: []status.Peer{{Verdicts: []status.Verdict{{Server: adoptedServer}}}}}
		d := &doctor{host: newFakeHost(t).host, cfg: new(engine.Config), out: &out, running: running}
		d.checkSteering(t.Context())
		if got := out.String(); !strings.HasPrefix(got, test.want) {
			t.Errorf("%+v: got %q, want %s", test.steering, got, test.want)
		}
	}
}

func TestUnreadFirewallIsNotPassed(t *testing.T) {
	var out strings.Builder
	h := newFakeHost(t)
	h.host.hookedChains = func() (map[firewall.Hook][]string, error) {
		return map[firewall.Hook][]string{firewall.Forward: {"c"}}, nil
	}
	d := &doctor{host: h.host, cfg: &engine.Config{TUN: new(config.TUN)}, out: &out, running: &engine.Status{
		Steering: []status.Steering{{Server: adoptedServer, Tunnel: true}},
		Peers:    []status.Peer{{Name: "pump", Paths: &status.Paths{FirewallFault: "legacy"}}, {Name: "mill", Paths: new(status.Paths)}},
	}}
	d.checkAdoption(t.Context())
	got := strings.Join(strings.Fields(out.String()), " ")
	if d.warnings != 1 || d.skipped != 1 || !strings.Contains(got, "nft is not installed") || !strings.Contains(got, "pump is not checked (legacy)") {
		t.Errorf("doctor prints %q, want one warning that nft is missing, and one check skipped for pump", got)
	}
}

func TestPublicSubnetWithoutAMapHasNoDirectPath(t *testing.T) {
	var out strings.Builder
	site := func(name, subnet string) engine.Peer {
		return engine.Peer{Name: name, Allowed: engine.Prefixes{{Prefix: netip.MustParsePrefix(subnet)}}}
	}
	cfg := &engine.Config{Peers: []engine.Peer{site("pump", "2001:db8:1::/64"), site("mill", "fd73:6865::/64"), site("well", "203.0.113.0/28")}}
	running := &engine.Status{Adopted: []status.AdoptedServer{{OnHost: []netip.AddrPort{netip.MustParseAddrPort("[2001:db8::2]:8883")}}}}
	d := &doctor{host: newFakeHost(t).host, cfg: cfg, out: &out, running: running}
	d.checkAdoption(t.Context())
	if got := out.String(); d.warnings != 1 || !strings.Contains(got, "add-subnet pump 2001:db8:1::/64 --map fd73:6865::/32") {
		t.Errorf("doctor prints %q, want one warning that suggests add-subnet with --map", got)
	}
	if got := out.String(); !strings.Contains(got, "DDS and OPC UA") {
		t.Errorf("the map is offered without its caution: %s", got)
	}
}
