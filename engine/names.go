package engine

import (
	"net/netip"

	"sheaf/engine/health"
	"sheaf/engine/routing/routes"
)

// newNameWatcher returns the watcher of the peers' endpoint names, or nil if the network has no resolver for it.
// It needs the open tunnel.
func newNameWatcher(path *packetPath) *health.NameWatcher {
	resolver := path.network.resolver
	if path.underlay != nil {
		resolver = path.underlay
	}
	if resolver == nil {
		return nil
	}

	return health.NewNameWatcher(health.NameWatcherConfig{
		Look:   func() (map[string]string, health.TunnelAddresses) { return endpointNames(path) },
		Lookup: resolver.LookupNetIP,
		Report: path.peers.SetEndpointFault,
		Log:    path.log,
	})
}

// endpointNames returns the names of the endpoints by peer, and the addresses that lead into the tunnel.
func endpointNames(path *packetPath) (map[string]string, health.TunnelAddresses) {
	names := map[string]string{}
	t := health.TunnelAddresses{Own: routes.OwnAddresses(path.cfg), Route: func(a netip.Addr) netip.Prefix {
		if route := path.router.PeerRoute(a); route != nil {
			return route.Prefix
		}
		return netip.Prefix{}
	}}

	for _, p := range path.peers.Active() {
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
