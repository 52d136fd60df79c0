package health

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"sheaf/internal/base/cidr"
)

// EndpointName returns the name in an endpoint, or "" if it has none.
func EndpointName(endpoint string) string {
	host, _, _ := net.SplitHostPort(endpoint)
	if _, err := netip.ParseAddr(host); err == nil {
		return ""
	}
	return host
}

// TunnelAddresses holds what a running gateway knows about its addresses.
type TunnelAddresses struct {
	// Own holds the gateway's tunnel addresses, with their prefix lengths.
	Own []netip.Prefix
	// Route returns the longest of the peers' prefixes that contains an address, or the zero value.
	Route func(netip.Addr) netip.Prefix
	// Remotes holds the addresses at which the gateway has dialed the peers that are connected.
	Remotes []netip.Addr
}

// EndpointNameFix says what to do about a name that resolves into the tunnel.
const EndpointNameFix = `let this host resolve the name to the peer's address outside the tunnel, and see that /etc/hosts does not override it; ` +
	`to move devices that use the name into the tunnel, run "sheaf set adopt+=HOST:PORT" on the hub instead`

// Problem describes what is wrong with the addresses of a name, or returns "". It has evidence only while a
// peer is connected, because a peer's subnets may also contain its outer address.
func (t TunnelAddresses) Problem(name string, answers []netip.Addr) string {
	works := slices.ContainsFunc(answers, func(a netip.Addr) bool { return slices.Contains(t.Remotes, a.Unmap()) })
	if works || len(t.Remotes) == 0 {
		return ""
	}
	for _, a := range answers {
		if a := a.Unmap(); t.leadsInto(a) {
			return fmt.Sprintf("its name %s resolves to %v, which leads into the tunnel, "+
				"so this gateway cannot connect to it once the state file is lost, as it can be at a reboot",
				name, a)
		}
	}
	return ""
}

func (t TunnelAddresses) leadsInto(a netip.Addr) bool {
	if a.IsLoopback() { // Clients find the [[forward]] tables there.
		return !slices.ContainsFunc(t.Remotes, netip.Addr.IsLoopback)
	}
	route := t.Route(a)
	if i := slices.IndexFunc(t.Own, func(p netip.Prefix) bool { return p.Contains(a) }); i >= 0 &&
		t.Own[i].Bits() > route.Bits() {
		route = t.Own[i]
	} else if cidr.IsPublic(a) && !route.IsSingleIP() {
		return false // The gateway dials it outside the tunnel, where it is just as reachable.
	}
	return route.IsValid() && !slices.ContainsFunc(t.Remotes, route.Contains)
}
