package hostsetup

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"sheaf/engine/host/hostnet"
)

func TestOnlyAHostBesideTheRouterAsksForARouteToTheBroker(t *testing.T) {
	for route, isBeside := range map[string]bool{
		"192.0.2.2 via 10.2.0.254 dev lan0 src 10.2.0.1":       true,
		"192.0.2.2 via 198.51.100.1 dev wan0 src 198.51.100.2": false,
		"192.0.2.2 via 10.2.7.254 dev lan0.7 src 10.2.7.1":     false,
		"192.0.2.2 dev lan0 src 10.2.0.1":                      false,
		"fails":                                                false,
	} {
		h := newFakeHost(t, map[string]string{"ip route get 192.0.2.2": route})
		h.Interfaces = map[netip.Addr]hostnet.Interface{h.Attached[0].Addr(): {Name: "lan0"}}
		h.LookupIP = func(context.Context, string, string) ([]netip.Addr, error) {
			return []netip.Addr{netip.MustParseAddr("2001:db8::2"), netip.MustParseAddr("::ffff:192.0.2.2")}, nil
		}
		var out strings.Builder
		for _, s := range h.besideRouter(t.Context(), Gateway{Hub: "gw.example.net:4747", LANs: []netip.Prefix{h.Attached[0].Masked()}}) {
			s.write(&out)
		}
		for _, command := range []string{"ip route add 192.0.2.2 via 10.2.0.1", "conf/lan0/send_redirects=0"} {
			if strings.Contains(out.String(), command) != isBeside {
				t.Errorf("%s: %s is wanted: %v\n%s", route, command, isBeside, &out)
			}
		}
	}
}
