package hostsetup

import (
	"net/netip"
	"testing"

	"sheaf/engine/config"
	"sheaf/engine/host/hostnet"
)

func TestMapOverlapsOnlyTheHostsOwnRoutes(t *testing.T) {
	within, own := netip.MustParsePrefix("10.128.0.0/16"), netip.MustParsePrefix("10.99.0.1/16")
	route := func(prefix, iface string) hostnet.Entry {
		return hostnet.Entry{Prefix: netip.MustParsePrefix(prefix), Interface: iface}
	}
	cluster := route("10.128.0.0/14", "eth0")
	blocked := func(prefix string) hostnet.Entry {
		return hostnet.Entry{Prefix: netip.MustParsePrefix(prefix), IsFallback: true, IsSpare: true}
	}
	type routes = []hostnet.Entry

	for name, c := range map[string]struct {
		main, other routes
		want        bool
	}{
		"a wider route":             {main: routes{cluster}, want: true},
		"the same prefix":           {main: routes{route("10.128.0.0/16", "eth0")}, want: true},
		"a route inside":            {main: routes{route("10.128.255.255/32", "tun0")}, want: true},
		"another table":             {other: routes{cluster}, want: true},
		"a partly blocked range":    {main: routes{cluster, blocked("10.128.0.0/24")}, want: true},
		"the widest specific route": {main: routes{route("0.0.0.0/3", "tun0")}, want: true},
		"a neighbouring route":      {main: routes{route("10.129.0.0/16", "eth0")}},
		"default routes":            {main: routes{route("0.0.0.0/0", "eth0"), route("0.0.0.0/2", "tun0")}},
		"a site's route":            {main: routes{route("10.128.0.0/24", "sheaf0"), blocked("10.128.0.0/24")}},
		"a route that rejects":      {main: routes{{Prefix: cluster.Prefix, IsSpare: true}}},
		"a range that is not new":   {main: routes{cluster, blocked("10.128.0.0/16")}},
	} {
		h := &Host{Network: func() (*hostnet.Network, error) {
			return &hostnet.Network{Addresses: routes{{Prefix: own, Interface: "sheaf0"}}, Routes: c.main, OtherRoutes: c.other}, nil
		}}
		cfg := &config.Config{TUN: &config.TUN{Address: config.Prefixes{{Prefix: own}}}}
		if o, got := h.FindMapOverlap(cfg, within); got != c.want {
			t.Errorf("%s: the overlap is %v (%+v), want %v", name, got, o, c.want)
		}
		if _, got := h.FindMapOverlap(new(config.Config), within); got {
			t.Errorf("%s: got an overlap in userspace mode, want none", name)
		}
	}
}
