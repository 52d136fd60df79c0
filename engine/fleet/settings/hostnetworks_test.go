package settings

import (
	"fmt"
	"net/netip"
	"testing"
)

func TestRoutesBesideAModemAndALAN(t *testing.T) {
	addr, prefix := netip.MustParseAddr, netip.MustParsePrefix
	host := HostNetworks{
		Addresses: []netip.Addr{addr("10.143.22.7"), addr("172.16.0.1")},
		LANs:      []netip.Prefix{prefix("10.0.0.0/8"), prefix("172.0.0.0/9"), prefix("172.20.0.0/16"), prefix("11.0.0.0/8")},
		Routers:   []netip.Addr{addr("10.0.0.1")},
	}
	for _, test := range []struct {
		route, want string
		hides       bool
	}{
		{"10.2.0.0/24", "<nil>", false},
		{"192.168.0.0/16", "<nil>", false},
		{"10.143.0.0/16", "10.143.0.0/16 conflicts with this host's address 10.143.22.7", false},
		{"10.0.0.0/24", "10.0.0.0/24 contains this host's router 10.0.0.1", false},
		{"10.0.0.1/32", "10.0.0.1/32 contains this host's router 10.0.0.1", true},
		{"11.0.0.0/8", "11.0.0.0/8 is one of this host's own networks", false},
		{"172.20.0.0/16", "172.20.0.0/16 is one of this host's own networks", false},
		{"172.17.0.0/24", "172.17.0.0/24 lies inside this host's network 172.0.0.0/9, and would cut off the hosts that use it there", true},
	} {
		route := prefix(test.route)
		if got := fmt.Sprint(host.CheckRoute(route)); got != test.want || host.Hides(route) != test.hides {
			t.Errorf("%v: got %s, and Hides is %v", route, got, host.Hides(route))
		}
		if err := new(HostNetworks).CheckRoute(route); err != nil {
			t.Errorf("without networks: %v", err)
		}
	}
}
