package firewall

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
)

func TestSegments(t *testing.T) {
	const router, modem = "10.1.0.1/24 lan0, 10.1.7.1/24 lan0.7, 198.51.100.2/24 wan0", "10.1.0.1/24 lan0, 10.64.3.7/8 wan0"
	for name, test := range map[string]struct{ addresses, routes, lan, want string }{
		"attached":                 {router, "", "10.1.7.0/24", "10.1.7.0/24 lan0.7"},
		"part of a network":        {router, "", "10.1.7.128/25", "10.1.7.128/25 lan0.7"},
		"two VLANs":                {router, "10.1.0.0/24 lan0", "10.1.0.0/16", "10.1.0.0/24 lan0, 10.1.7.0/24 lan0.7"},
		"behind a router":          {router, "10.5.0.0/16 lan0.7, 10.0.0.0/8 wg0", "10.5.1.0/24", "10.5.1.0/24 lan0.7"},
		"partly behind a router":   {router, "10.1.0.128/25 lan0.7", "10.1.0.0/24", "10.1.0.0/24 lan0, 10.1.0.128/25 lan0.7"},
		"inside a company's route": {router, "10.0.0.0/8 wg0", "10.1.0.0/22", "10.1.0.0/24 lan0"},
		"only the default route":   {router, "", "10.5.0.0/24", "10.5.0.0/24"},
		"inside a modem's network": {modem, "10.0.0.0/8 wan0", "10.5.0.0/24", "10.5.0.0/24"},
		"beside a modem's network": {modem, "", "10.1.0.0/16", "10.1.0.0/24 lan0"},
		"a modem's single address": {"10.1.0.1/24 lan0, 10.1.9.9/32 wan0", "", "10.1.0.0/16", "10.1.0.0/24 lan0"},
		"on the uplink":            {router, "", "198.51.100.0/25", "198.51.100.0/25 wan0"},
		"one interface":            {"10.1.0.2/24 wan0", "", "10.5.0.0/24", "10.5.0.0/24 wan0"},
		"IPv6":                     {router + ", fd01::1/64 lan0.7", "::/0 wan0", "fd01::/64", "fd01::/64 lan0.7"},
	} {
		n := Network{segments(test.addresses), append(segments(test.routes), segments("0.0.0.0/0 wan0")...)}
		if got := n.Segments(netip.MustParsePrefix(test.lan)); !slices.Equal(got, segments(test.want)) {
			t.Errorf("%s: got %v, want %s", name, got, test.want)
		}
	}
}

func TestSegmentsAreBounded(t *testing.T) {
	var n Network
	for i := range maxSegments + 1 {
		n.Routes = append(n.Routes, segments(fmt.Sprintf("10.1.%d.0/24 lan%d", i, i%2))...)
	}
	lan := netip.MustParsePrefix("10.1.0.0/16")
	if got := n.Segments(lan); !slices.Equal(got, []Segment{{lan, "lan0"}, {lan, "lan1"}}) {
		t.Errorf("past the bound: %v", got)
	}
	n.Routes = n.Routes[1:]
	if got := n.Segments(lan); !slices.Equal(got, n.Routes) {
		t.Errorf("at the bound: %v", got)
	}
}
