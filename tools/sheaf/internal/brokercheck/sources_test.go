package brokercheck

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"sheaf/engine/status"
)

// A deafHub gets no answer from the listed addresses. The hub's own is "invalid IP".
type deafHub []string

func (h deafHub) TryTLS(_ context.Context, client netip.Addr, server netip.AddrPort, _ string) (status.Trial, error) {
	if slices.Contains(h, client.String()) {
		return status.Trial{Server: server, Outcome: status.OutcomeSilent}, nil
	}
	return status.Trial{Server: server, Outcome: status.OutcomeConnected}, nil
}

func connectedSites(n int) (sites []status.PeerSummary) {
	for i := range n {
		gateway := netip.AddrFrom4([4]byte{10, 99, 0, byte(i + 2)})
		allowed := []netip.Prefix{netip.PrefixFrom(gateway, 32), netip.MustParsePrefix(fmt.Sprintf("10.128.%d.0/24", i))}
		sites = append(sites, status.PeerSummary{State: status.ConditionUp, Addresses: []netip.Addr{gateway}, Allowed: allowed})
	}
	return sites
}

func TestSourcesAreBlamedOnlyIfTheHubsOwnAddressGetsIn(t *testing.T) {
	servers := []netip.AddrPort{netip.MustParseAddrPort("192.0.2.2:8883"), netip.MustParseAddrPort("[2001:db8::2]:8883")}
	absent := connectedSites(1)
	absent[0].State = "down"
	for _, c := range []struct {
		hub       deafHub
		sites     []status.PeerSummary
		want      string
		isRefusal bool
	}{
		{nil, connectedSites(2), "<nil>", false},
		{deafHub{"10.128.1.1"}, connectedSites(2), "not the site's address 10.128.1.1 (no answer arrives)", true},
		{deafHub{"10.99.0.2"}, connectedSites(2), "not the site's address 10.99.0.2", true},
		{deafHub{"10.128.0.1", "invalid IP"}, connectedSites(1), "own address either", false},
		{nil, absent, "no connected site", false},
	} {
		err := TrySources(t.Context(), c.hub, c.sites, servers, "")
		if _, isRefusal := errors.AsType[*SourceError](err); isRefusal != c.isRefusal || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("without answers from %q: got %v, want %q", c.hub, err, c.want)
		}
	}
}

func TestSampleOfSourcesIsBounded(t *testing.T) {
	for _, n := range []int{maxSources, maxSources + 1} {
		if got := sampleSources(connectedSites(n), netip.MustParseAddr("192.0.2.2")); len(got) != maxSources+1 {
			t.Errorf("%d sites are tested from %v", n, got)
		}
	}
}
