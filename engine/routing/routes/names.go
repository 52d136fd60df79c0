package routes

import (
	"net/netip"

	"sheaf/engine/config"
	"sheaf/engine/health"
	"sheaf/engine/routing/peers"
)

// EndpointNames returns the names of the peers' endpoints by peer, and the addresses that lead into the tunnel.
// It describes the gateway to a [health.NameWatcher].
func EndpointNames(cfg *config.Config, router *Router, set *peers.Set) (map[string]string, health.TunnelAddresses) {
	names := map[string]string{}
	t := health.TunnelAddresses{Own: OwnAddresses(cfg), Route: func(a netip.Addr) netip.Prefix {
		if route := router.PeerRoute(a); route != nil {
			return route.Prefix
		}
		return netip.Prefix{}
	}}

	for _, p := range set.Active() {
		if p.Endpoint() == "" {
			continue
		}
		if name := health.EndpointName(p.Endpoint()); name != "" {
			names[p.Name] = name
		}
		if remote := p.Remote(); remote.IsValid() {
			t.Remotes = append(t.Remotes, remote.Addr())
		}
	}
	return names, t
}
