package health

import (
	"net/netip"
	"testing"

	"sheaf/engine/observe"
	"sheaf/engine/status"
)

func TestBypassVerdicts(t *testing.T) {
	const seen, move = "1 connection from 10.1.0.7 to broker:1883 passes beside the tunnel", "to move the connections into the tunnel, [^;]*"
	const forAll, forOne = `sudo sheaf set '?adopt\+=broker:1883'?`, `sudo sheaf set --site pump '?adopt\+=broker:1883'?`
	atSite := func(rest string) string { return `run "` + forAll + `" on the hub ` + move + rest + ` \| $` }
	atHub := func(rest string) string { return `run "` + forOne + `" ` + move + rest + ` \| ` + forOne + `$` }
	found := func(b Bypassing) []Bypassing {
		b.Adopt, b.Connections = "broker:1883", 1
		if !b.Server.IsValid() {
			b.Server = broker
		}
		b.AddClient(device.Addr())
		return []Bypassing{b}
	}
	fix := func(pattern string) []string { return []string{"no " + seen + ` \| ` + pattern} }
	one, public := found(Bypassing{}), netip.MustParseAddrPort("8.8.8.8:1883")
	direct := &status.Paths{Direct: 3, DirectWhy: "a ban"}
	moved := &status.Paths{Direct: 1, DirectWhy: "the site has no address or route in 2001:db8:1::/64, and its network 2001:db8:2::/64 is unknown to the hub"}
	for name, c := range map[string]struct {
		evidence *Bypass
		want     []string
	}{
		"no evidence":        {nil, nil},
		"none at a site":     {&Bypass{}, []string{"yes this host"}},
		"none at a hub":      {&Bypass{Site: "pump", More: true}, []string{"yes no broker"}},
		"not checked":        {&Bypass{Unchecked: "no access"}, []string{"unknown no access"}},
		"declined":           {&Bypass{Found: one, Obstacle: Declined}, []string{"unknown " + seen + ".* declines"}},
		"on its direct path": {&Bypass{Found: found(Bypassing{Cause: DirectPath, Why: "an outage"})}, []string{"unknown " + seen + ".*: an outage"}},
		"an unknown LAN":     {&Bypass{Found: found(Bypassing{Cause: UnknownLAN, LAN: "10.1.0.0/24"})}, []string{"no .* does not know that LAN .*DDS and OPC UA.* add-subnet NAME 10.1.0.0/24"}},
		"an IPv6 LAN":        {&Bypass{Found: found(Bypassing{Cause: UnknownLAN, LAN: "2001:db8:1::/64"})}, []string{"no .* add-subnet NAME 2001:db8:1::/64 --map fd73:6865::/32"}},
		"a public LAN":       {&Bypass{Found: found(Bypassing{LAN: "203.0.113.0/28"})}, []string{"no .* add-subnet NAME 203.0.113.0/28 --map 10.77.0.0/16.*DDS and OPC UA"}},
		"not steered":        {&Bypass{Site: "pump", Found: found(Bypassing{Cause: NotSteered})}, []string{"no .* is adopted .* add-subnet pump"}},
		"further servers":    {&Bypass{Found: one, More: true}, []string{"no " + seen, "no connections to further servers"}},

		"direct devices":             {&Bypass{Site: "pump", Adopts: true, Paths: direct}, []string{`no 3 devices on the direct path: a ban \| .* \| sudo sheaf set --site pump --reconnect$`}},
		"a new prefix":               {&Bypass{Site: "pump", Adopts: true, Paths: moved}, []string{`no 1 device .* remove-subnet pump 2001:db8:1::/64 && sudo sheaf peer add-subnet pump 2001:db8:2::/64 --map fd73:6865::/32 \| $`}},
		"the hub sees them too":      {&Bypass{Site: "pump", Adopts: true, Paths: direct, Found: found(Bypassing{Cause: NotSteered})}, []string{"no 3 devices"}},
		"direct devices at a site":   {&Bypass{Adopts: true, Paths: direct}, []string{"unknown 3 devices on the direct path: a ban"}},
		"no direct devices":          {&Bypass{Site: "pump", Adopts: true, Paths: new(status.Paths)}, []string{"yes .* reports no device"}},
		"a site that does not count": {&Bypass{Site: "pump", Adopts: true}, []string{"unknown not checked: the site has not reported"}},

		"at a site":          {&Bypass{Found: one}, fix(atSite(""))},
		"at a hub":           {&Bypass{Site: "pump", Found: one}, fix(atHub(""))},
		"userspace mode":     {&Bypass{Found: one, Obstacle: Userspace}, fix(`point the clients .* \| $`)},
		"no settings":        {&Bypass{Site: "pump", Found: one, Obstacle: NoSettings}, fix(`route the server .* \| $`)},
		"a site without LAN": {&Bypass{Site: "pump", Found: one, HasNoLAN: true}, fix(atHub("; the hub knows no LAN [^;]*"))},
		"clients in a LAN":   {&Bypass{Found: found(Bypassing{LAN: "10.1.0.0/24"})}, fix(atSite(`; unless .* NAME 10.1.0.0/24"`))},
		"a public server":    {&Bypass{Found: found(Bypassing{Server: public})}, fix(atSite("; a cloud broker[^;]*"))},
		"the public hub":     {&Bypass{Found: found(Bypassing{Server: public, IsHub: true})}, fix(atSite(""))},
		"a TLS port":         {&Bypass{Found: found(Bypassing{Server: netip.AddrPortFrom(broker.Addr(), 8883)})}, fix(atSite("; clients with TLS [^;]*"))},
	} {
		wantVerdicts(t, name, c.evidence.Judge(), c.want...)
		if c.evidence.Any() != (c.evidence != nil && c.evidence.Found != nil) {
			t.Errorf("%s: Any is %v", name, c.evidence.Any())
		}
	}
}

func TestBypassingClientsAreBounded(t *testing.T) {
	for clients, want := range map[byte]string{maxNamed: "10.1.0.6, .*, 10.1.0.9 to", 2 * maxNamed: "10.1.0.5, .*, 10.1.0.8 and others to"} {
		b := Bypassing{Server: broker, Connections: 2}
		for i := range 2 * clients {
			b.AddClient(netip.AddrFrom4([4]byte{10, 1, 0, 9 - i/2}))
		}
		wantVerdicts(t, want, (&Bypass{Found: []Bypassing{b}}).Judge(), "no 2 connections from "+want+" .* pass beside")
		if len(b.Clients) > maxNamed+1 {
			t.Errorf("%d clients are kept", len(b.Clients))
		}
	}
}

func TestProbeSpeaksOnlyForClientsThatUseTheTunnel(t *testing.T) {
	probed := []observe.Attempt{attempt(netip.Addr{}, observe.Connected, 0)}
	wantVerdicts(t, "no client passes beside it", Reachability{Attempts: probed}.Judge(), "unknown only a probe .*: no client has connected")
	ping := attempt(device.Addr(), observe.Connected, 0)
	ping.Server = netip.AddrPortFrom(broker.Addr(), 0)
	probed = append(probed, ping, attempt(device.Addr(), observe.Pending, 0))
	wantVerdicts(t, "all do", Reachability{Attempts: probed, Bypass: &Bypass{Found: []Bypassing{{}}}}.Judge(), "unknown only a probe")
}
