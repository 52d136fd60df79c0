package steer

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

var prefix, endpoint = netip.MustParsePrefix, netip.MustParseAddrPort

func newSurvey(servers ...netip.AddrPort) Survey {
	s := Survey{
		Subnets:   []netip.Prefix{prefix("10.99.0.2/32"), prefix("10.1.0.0/24")},
		Addresses: []netip.Addr{netip.MustParseAddr("198.51.100.2")},
		LANs:      []netip.Prefix{prefix("192.168.1.0/24"), prefix("172.16.0.0/24")},
		Endpoints: []netip.AddrPort{endpoint("172.16.0.2:443")},
		RouteOf: func(a netip.Addr) (string, bool) {
			peer := map[string]string{"10.2.0.1": "hub", "10.3.0.1": "other"}[a.String()]
			return peer, peer == "hub"
		},
		Unsupported: func(netip.Addr) error { return nil },
		Blocked:     func(netip.Prefix, netip.AddrPort) error { return nil },
		Dropped:     func(netip.Prefix, netip.AddrPort) error { return nil },
	}
	for _, server := range servers {
		s.Servers = append(s.Servers, Plan{Server: server})
	}
	return s
}

func TestPlans(t *testing.T) {
	const all, none = "[10.99.0.2/32 10.1.0.0/24] false", "[] true "
	for _, test := range []struct {
		server, want string
		change       func(*Survey)
	}{
		{"192.0.2.2:1883", all, nil},
		{"172.16.0.2:1883", all, nil},
		{"172.16.0.2:443", none + "it is the tunnel's own endpoint", nil},
		{"192.0.2.2:4747", none + "it is the tunnel's own endpoint", nil},
		{"198.51.100.2:1883", none + "it is the site's own address", nil},
		{"10.1.0.7:1883", none + "it is in the site's own LAN", nil},
		{"192.168.1.7:1883", none + "it is in the site's own LAN", nil},
		{"10.2.0.1:1883", "[] false it is in the hub's subnets", nil},
		{"10.3.0.1:1883", none + `it is in the subnets of peer "other"`, nil},
		{"[2001:db8::1]:1883", "[] false the site does not use IPv6", nil},
		{"[2001:db8::1]:1883", none + "the hub accepts no IPv6", func(s *Survey) { s.Addresses[0] = netip.MustParseAddr("2001:db8:1::1") }},
		{"[2001:db8::1]:1883", "[fd00:1::/64] false", func(s *Survey) { s.Subnets[0] = prefix("fd00:1::/64") }},
		{"192.0.2.2:1883", none + "old kernel", func(s *Survey) { s.Unsupported = func(netip.Addr) error { return errors.New("old kernel") } }},
		{"192.0.2.2:1883", "[10.99.0.2/32] true firewall", func(s *Survey) {
			s.Blocked = func(p netip.Prefix, _ netip.AddrPort) error {
				return map[bool]error{false: errors.New("firewall")}[p.IsSingleIP()]
			}
		}},
	} {
		s := newSurvey(endpoint(test.server))
		if test.change != nil {
			test.change(&s)
		}
		p := s.plans(endpoint("192.0.2.2:4747"))[0]
		if got := fmt.Sprintf("%v %v %s", p.Sources, p.Problem, p.Why); !strings.HasPrefix(got, test.want) {
			t.Errorf("%s: got %q, want %q", test.server, got, test.want)
		}
	}
}

func TestRulesAreBounded(t *testing.T) {
	s := newSurvey()
	for port := range uint16(maxRules/2 + 1) {
		s.Servers = append(s.Servers, Plan{Server: netip.AddrPortFrom(netip.MustParseAddr("192.0.2.2"), port+1)})
	}
	plans := s.plans(netip.AddrPort{})
	if at, past := plans[maxRules/2-1], plans[maxRules/2]; at.Problem || !past.Problem || past.Sources != nil {
		t.Errorf("at the bound %+v, and past it %+v", at, past)
	}
}
