package health

import (
	"net/netip"
	"strings"
	"testing"
)

func addresses(text string) (all []netip.Addr) {
	for word := range strings.FieldsSeq(text) {
		all = append(all, netip.MustParseAddr(word))
	}
	return all
}

func TestProblem(t *testing.T) {
	for name, test := range map[string]struct {
		route, remotes, answers string
		want                    bool
	}{
		"the hub's address":           {"", "192.0.2.2", "192.0.2.2", false},
		"a hub that has moved":        {"", "192.0.2.2", "192.0.2.3", false},
		"its tunnel address":          {"10.99.0.1/32", "192.0.2.2", "::ffff:10.99.0.1", true},
		"the tunnel's network":        {"", "192.0.2.2", "10.99.0.9", true},
		"a broker in its LAN":         {"10.2.0.0/24", "192.0.2.2", "10.2.0.10", true},
		"IPv6":                        {"fd99::1/128", "2001:db8::2", "fd99::1", true},
		"a global pool":               {"2001:db8:99::1/128", "192.0.2.2", "2001:db8:99::1", true},
		"only one family":             {"10.99.0.1/32", "192.0.2.2", "2001:db8::2 10.99.0.1", true},
		"the working address as well": {"10.99.0.1/32", "192.0.2.2", "192.0.2.2 10.99.0.1", false},
		"a forward":                   {"", "192.0.2.2", "127.0.0.1", true},
		"a hub on this host":          {"", "127.0.0.1", "::1", false},
		"a default route":             {"0.0.0.0/0", "192.0.2.2", "192.0.2.3", false},
		"a private link":              {"10.2.0.0/24", "10.2.0.1", "10.2.0.2", false},
		"inside a private link":       {"10.0.0.0/8", "10.2.0.1", "10.99.0.1", true},
		"without a connection":        {"10.2.0.0/24", "", "10.2.0.1", false},
	} {
		route, _ := netip.ParsePrefix(test.route)
		tunnel := TunnelAddresses{Own: []netip.Prefix{netip.MustParsePrefix("10.99.0.2/24")}, Remotes: addresses(test.remotes), Route: func(a netip.Addr) netip.Prefix {
			if route.Contains(a) {
				return route
			}
			return netip.Prefix{}
		}}
		if got := tunnel.Problem("gw.test", addresses(test.answers)); (got != "") != test.want {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
