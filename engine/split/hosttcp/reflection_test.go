package hosttcp

import (
	"fmt"
	"net/netip"
	"testing"

	"sheaf/engine/config"
)

func TestReflectorServesEachIPVersionInUse(t *testing.T) {
	neighbours := [2]netip.Addr{netip.MustParseAddr("169.254.20.1"), netip.MustParseAddr("fd12::1")}
	const own4, own6 = "{10.99.0.2 169.254.20.1}", "{fd99::2 fd12::1}"
	for _, test := range []struct{ address, adoptedFrom, allowed, want string }{
		{"10.99.0.2/32", "10.1.0.0/24", "10.2.0.0/24", own4},
		{"10.99.0.2/32", "2001:db8:1::/64", "10.2.0.0/24", own4 + " {fd12::2 fd12::1}"},
		{"10.99.0.2/32", "10.1.0.0/24", "fd02::/64", own4 + " {fd12::2 fd12::1}"},
		{"fd99::2/128", "fd01::/64", "fd02::/64", own6},
		{"fd99::2/128", "10.1.0.0/24", "fd02::/64", "{169.254.20.2 169.254.20.1} " + own6},
	} {
		cfg := &config.Config{
			AdoptedFrom: []netip.Prefix{netip.MustParsePrefix(test.adoptedFrom)},
			Peers:       []config.Peer{{Allowed: config.Prefixes{{Prefix: netip.MustParsePrefix(test.allowed)}}}},
		}
		got := reflectorEndpoints(neighbours, []netip.Prefix{netip.MustParsePrefix(test.address)}, tunnelledSubnets(cfg))
		if fmt.Sprint(got) != "["+test.want+"]" {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}
