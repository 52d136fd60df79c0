package steer

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/engine/host/hostconns"
)

var container, masqueraded = endpoint("172.18.0.2:4000"), endpoint("10.99.0.2:4000")

// withContainers returns the survey of a site whose host has the given networks of containers.
func withContainers(networks ...string) Survey {
	s := newSurvey(broker)
	s.Addresses = append(s.Addresses, masqueraded.Addr())
	for _, network := range networks {
		s.Containers = append(s.Containers, prefix(network))
	}
	return s
}

func TestPlansWithContainers(t *testing.T) {
	const subnets = "[10.99.0.2/32 10.1.0.0/24"
	for name, test := range map[string]struct {
		want   string
		change func(*Survey)
	}{
		"ordinary":          {subnets + " 172.17.0.0/16 172.18.0.0/16] ", func(*Survey) {}},
		"no tunnel address": {"[10.1.0.0/24] ", func(s *Survey) { s.Subnets = s.Subnets[1:] }},
		"known to the hub":  {"[10.99.0.2/32 172.16.0.0/12] ", func(s *Survey) { s.Subnets[1] = prefix("172.16.0.0/12") }},
		"behind a firewall": {subnets + " 172.18.0.0/16] firewall", func(s *Survey) {
			s.Dropped = func(p netip.Prefix, _ netip.AddrPort) error {
				return map[bool]error{false: errors.New("firewall")}[p.Contains(container.Addr())]
			}
		}},
	} {
		s := withContainers("172.17.0.0/16", "172.18.0.0/16", "fd00:18::/64")
		test.change(&s)
		if p := s.plans(netip.AddrPort{})[0]; fmt.Sprintf("%v %s", p.Sources, p.Why) != test.want || p.Problem {
			t.Errorf("%s: the plan is %+v, want the sources and reason %q, and no problem", name, p, test.want)
		}
	}
}

func TestContainersGetOnlyTheRulesThatAreLeft(t *testing.T) {
	s := withContainers("172.17.0.0/16", "172.18.0.0/16", "172.19.0.0/16")
	for port := range uint16(maxRules/2 - 2) {
		s.Servers = append(s.Servers, Plan{Server: netip.AddrPortFrom(broker.Addr(), port+1)})
	}
	plans := s.plans(netip.AddrPort{})
	if first, last := plans[0], plans[len(plans)-1]; len(first.Containers) != 2 || len(last.Sources) != 2 || last.Problem {
		t.Errorf("the first plan is %+v, and the last %+v", first, last)
	}
}

func TestNewNetworkResetsOnlyItsOwnContainers(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.Configure(withContainers("172.18.0.0/16"))
		s.want(sec, "rules:3 rules:3")
		s.connect(masqueraded)
		s.mu.Lock()
		s.conns = []hostconns.Conn{
			tracked(container, masqueraded.String()), tracked(endpoint("198.51.100.2:5000"), ""), tracked(endpoint("172.19.0.2:1"), "198.51.100.2:1"),
		}
		s.mu.Unlock()
		s.Configure(withContainers("172.18.0.0/16", "172.19.0.0/16"))
		s.want(5*sec, "rules:4 SA>172.19.0.2 SA>172.19.0.2 SA>172.19.0.2 rules:4")
		s.Configure(withContainers("172.18.0.0/16"))
		s.want(5*sec, "rules:3 rules:3")
	})
}

func TestContainersThatCannotUseTheTunnelAreGivenBack(t *testing.T) {
	for why, test := range map[string]struct {
		sources int
		connect func(*testSite)
	}{
		"does not masquerade the containers in 172.18.0.0/16": {3, func(s *testSite) { s.send(container, syn, 100, 0, Taken) }},
		"an address that the hub does not accept":             {2, func(s *testSite) { s.send(endpoint("198.51.100.2:1"), syn, 100, 0, Taken) }},
		"drops the replies": {2, func(s *testSite) {
			for i := range uint16(stuckRepeats + 1) {
				s.connect(netip.AddrPortFrom(masqueraded.Addr(), i+1)) // The host's own programs work meanwhile.
				s.send(masqueraded, syn, 100, 0, ToHub)
				s.server(broker).passAnswer(masqueraded)
			}
		}},
	} {
		runSite(t, nil, func(s *testSite) {
			s.Site.mu.Lock()
			s.cfg.IsOwn = func(a netip.Addr) bool { return a == masqueraded.Addr() }
			s.Site.mu.Unlock()
			s.Configure(withContainers("172.17.0.0/16", "172.18.0.0/16"))
			time.Sleep(3 * sec)
			test.connect(s)
			time.Sleep(time.Minute)
			if got := s.Status()[0]; !got.Tunnel || got.Problem || len(got.From) != test.sources || !strings.Contains(got.Why, why) {
				s.t.Errorf("want the tunnel with the reason %q and %v sources, and no problem, but the status is %+v", why, test.sources, got)
			}
		})
	}
}
