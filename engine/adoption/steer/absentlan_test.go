package steer

import (
	"net/netip"
	"strings"
	"testing"
)

func TestSubnetOutOfReachMayHaveANewPrefix(t *testing.T) {
	const (
		old, present, second = "2001:db8:21:1::/64", "2001:db8:22:1::/64", "2001:db8:22:2::/64"
		uplink, others       = "2001:db8:22::/64", "192.168.1.0/24 203.0.113.0/28 fd01::/64 fe80::/64 2001:db8:9::/64"

		reach  = "the site's reach setting for hub does not include " + old + `; "sheaf join --refresh" there adds a new LAN`
		absent = "the site has no address or route in " + old
		moved  = absent + ", and its network " + present + " is unknown to the hub"
	)
	for name, c := range map[string]struct {
		lans     string
		hasLocal bool
		want     string
	}{
		"a new prefix":            {present, true, moved},
		"beside other networks":   {others + " " + uplink + " " + present + " " + present, true, moved},
		"two new prefixes":        {present + " " + second, true, absent},
		"no new prefix":           {others, true, absent + ", and its reach setting for hub does not list that subnet"},
		"a list without local":    {present, false, reach},
		"a route to a part of it": {present + " 2001:db8:21:1:8000::/65", true, reach},
	} {
		subnet := netip.MustParsePrefix(old)
		s := Survey{
			Subnets: []netip.Prefix{subnet, netip.MustParsePrefix("2001:db8:9::/64")},
			Routers: []netip.Addr{netip.MustParseAddr("2001:db8:22::ff")},
		}
		for text := range strings.FieldsSeq(c.lans) {
			lan := netip.MustParsePrefix(text)
			s.LANs = append(s.LANs, lan)
			s.Addresses = append(s.Addresses, lan.Addr().Next())
		}
		if got := s.OutOfReach(subnet, "hub", c.hasLocal).Error(); got != c.want {
			t.Errorf("%s: the reason is %q, want %q", name, got, c.want)
		}
	}
}

func TestListedSubnetMayHaveANewPrefix(t *testing.T) {
	old, present := netip.MustParsePrefix("2001:db8:21:1::/64"), netip.MustParsePrefix("2001:db8:22:1::/64")
	for lan, want := range map[netip.Prefix]bool{old: false, present: true} {
		s := Survey{
			Subnets: []netip.Prefix{old}, LANs: []netip.Prefix{lan}, Addresses: []netip.Addr{lan.Addr().Next()},
			Unsupported: func(netip.Addr) error { return nil },
			Blocked:     func(netip.Prefix, netip.AddrPort) error { return nil },
		}
		var p Plan
		s.selectSources(&p, s.Subnets)
		if p.Problem != want || len(p.Sources) != 1 {
			t.Errorf("with the LAN %v: got %+v, want the subnet steered, and a problem: %v", lan, p, want)
		}
	}
}
