package hostsetup

import (
	"net/netip"
	"strings"
	"testing"
)

func TestFirewalldOpensTheUplinksZones(t *testing.T) {
	wan := netip.MustParsePrefix("192.0.2.2/24")
	for _, test := range []struct {
		endpoint      netip.Addr
		routes, zones string
	}{
		{netip.Addr{}, "", "--zone=external"},
		{netip.Addr{}, "default via 10.2.0.254 dev lan0 proto dhcp", "--zone=internal"},
		{wan.Addr(), "default dev lan0\ndefault dev wan0 metric 9", "--zone=external,--zone=internal"},
		{wan.Addr(), "default dev ppp0", "--zone=external,"}, // This interface is in the default zone.
	} {
		h := newFakeHost(t, map[string]string{
			"ip -4 route show default":                  test.routes,
			"firewall-cmd --get-zone-of-interface=wan0": "external",
			"firewall-cmd --get-zone-of-interface=lan0": "internal",
		})
		lan := h.Attached[0]
		h.Attached = append(h.Attached, wan)
		h.Interfaces = map[netip.Addr]Interface{lan.Addr(): {Name: "lan0"}, wan.Addr(): {Name: "wan0"}}
		var zones []string
		for _, command := range h.FirewalldCommands(t.Context(), Gateway{Listen: 4747, Endpoint: test.endpoint, LANs: []netip.Prefix{lan.Masked()}}) {
			if before, ok := strings.CutSuffix(command, "--add-port=4747/udp"); ok {
				zones = append(zones, strings.TrimSpace(strings.TrimPrefix(before, "firewall-cmd --permanent")))
			}
		}
		if got := strings.Join(zones, ","); got != test.zones {
			t.Errorf("endpoint %v, routes %q: got %q, want %q", test.endpoint, test.routes, got, test.zones)
		}
	}
}
