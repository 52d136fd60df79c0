package doctor

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/host/hostnet"
	"sheaf/engine/status"
)

func TestOnlyLANsInUseNeedACarrier(t *testing.T) {
	steers := func(lan string) *status.Gateway {
		return &status.Gateway{Steering: []status.Steering{{From: []netip.Prefix{netip.MustParsePrefix(lan)}}}}
	}
	hasClient := func(address string) *status.Gateway {
		return &status.Gateway{Peers: []status.Peer{{Clients: []status.Client{{Address: netip.MustParseAddr(address)}}}}}
	}
	hasBroker := &status.Gateway{Peers: []status.Peer{{Servers: []netip.AddrPort{netip.MustParseAddrPort("10.5.0.9:1883")}}}}
	unplugged := hostnet.Interface{Name: "lan", IsUp: true, LacksCarrier: true}
	const cutOff = "warn LAN lan has no carrier, so 10.5.0.0/24 is cut off"
	for name, c := range map[string]struct {
		port    hostnet.Interface
		running *status.Gateway
		want    string
	}{
		"adopted devices":     {unplugged, steers("10.5.0.0/24"), cutOff},
		"a recent client":     {unplugged, hasClient("10.5.0.7"), cutOff},
		"a broker":            {unplugged, hasBroker, cutOff},
		"switched off":        {hostnet.Interface{Name: "lan"}, hasBroker, "warn LAN lan is down"},
		"a local program":     {unplugged, hasClient("10.5.0.1"), ""},
		"an unused port":      {unplugged, steers("10.1.0.0/16"), "ok LAN"},
		"another port works":  {unplugged, steers("10.0.0.0/13"), "ok LAN"},
		"behind other router": {unplugged, steers("10.6.0.0/24"), "skip LAN"},
	} {
		h := newFakeHost(t)
		h.net.Interfaces = append(h.net.Interfaces, c.port)
		h.net.Addresses = append(h.net.Addresses, hostnet.Entry{Prefix: netip.MustParsePrefix("10.5.0.1/24"), Interface: "lan"})
		_, d := h.examine(t, nil)
		var out strings.Builder
		d.out, d.running = &out, c.running
		d.checkLANs()
		got := strings.Join(strings.Fields(out.String()), " ")
		if !strings.HasPrefix(got, c.want) || strings.Count(got, " LAN ") != strings.Count(c.want, " LAN") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOutageIsExplainedFromTheBottomUp(t *testing.T) {
	healthy := func(*hostnet.Network) {}
	noRoutes := func(n *hostnet.Network) { n.Routes = nil }
	noCarrier := func(n *hostnet.Network) { n.Interface("eth0").LacksCarrier = true }
	otherTable := func(n *hostnet.Network) { n.Routes, n.OtherRoutes = nil, n.Routes }
	silent := &net.DNSError{Server: "192.0.2.53:53", IsTimeout: true}
	for name, c := range map[string]struct {
		change func(*hostnet.Network)
		lookup error
		cause  status.Cause
		want   string
	}{
		"no route to the resolver":    {noRoutes, silent, "", "modem, because there is no route to 192.0.2.53"},
		"a local resolver":            {noRoutes, &net.DNSError{Server: "127.0.0.53:53"}, "", "modem, because there is no default route"},
		"no carrier for the resolver": {noCarrier, silent, "", "modem, because eth0 has no carrier"},
		"a silent resolver":           {healthy, silent, "", fixUnansweredLookup},
		"a wrong name":                {healthy, &net.DNSError{IsNotFound: true}, "", "fix: correct the endpoint"},
		"no route to the peer":        {noRoutes, nil, status.CauseRoute, "datacentre is down: there is no route to 192.0.2.2"},
		"no carrier for the peer":     {noCarrier, nil, "", "eth0 has no carrier"},
		"a route in another table":    {otherTable, nil, status.CauseClosed, "fix: start the peer's gateway"},
	} {
		h := newFakeHost(t)
		h.config = strings.Replace(h.config, "127.0.0.1:9", "gw.test:4747", 1)
		_, d := h.examine(t, nil)
		c.change(h.net)
		var out strings.Builder
		d.out, d.running = &out, &engine.Status{Peers: []status.Peer{{Name: "datacentre", Cause: c.cause}}}
		found := func() ([]netip.Addr, error) { return []netip.Addr{netip.MustParseAddr("192.0.2.2")}, c.lookup }
		d.checkRunningPeers(t.Context(), []lookup{found})
		if got := out.String(); !strings.Contains(got, c.want) || strings.Count(got, "fix: ") != 1 {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestIdleHubMentionsThatItsSitesHaveNoLAN(t *testing.T) {
	gateway := []netip.Addr{netip.MustParseAddr("10.99.0.2")}
	for name, site := range map[string]status.Peer{
		"no LAN":   {Up: true, Allowed: []string{"10.99.0.2/32"}, Addresses: gateway},
		"a LAN":    {Up: true, Allowed: []string{"10.99.0.2/32", "10.128.0.0/24"}, Addresses: gateway},
		"a client": {Up: true, Allowed: []string{"10.99.0.2/32"}, Addresses: gateway, Reached: &status.Client{Address: gateway[0]}},
	} {
		var out strings.Builder
		d := &doctor{out: &out, host: newFakeHost(t).host, net: new(hostnet.Network), cfg: &engine.Config{Enrol: new(engine.Enrol)}}
		d.running = &engine.Status{Peers: []status.Peer{site}}
		d.checkLANs()
		if strings.Contains(out.String(), "add-subnet") != (name == "no LAN") {
			t.Errorf("%s: doctor prints %q, want add-subnet suggested only without a LAN", name, &out)
		}
	}
}
