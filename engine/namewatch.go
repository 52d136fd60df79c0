package engine

import (
	"net"
	"net/netip"

	"sheaf/engine/internal/health/namewatch"
	"sheaf/engine/internal/host/underlay"
	"sheaf/internal/core/hubname"
	"sheaf/tunnel"
)

// newNameWatcher returns nil unless the tunnel uses the host's network, and so the host's resolver.
func (g *Gateway) newNameWatcher(network tunnel.Network) *namewatch.Watcher {
	cfg := namewatch.Config{Look: g.endpointNames, Lookup: net.DefaultResolver.LookupNetIP, Report: g.peers.SetEndpointFault, Log: g.log}
	if u, ok := network.(*underlay.Network); ok {
		cfg.Lookup = u.LookupNetIP
	} else if network != nil {
		return nil
	}
	return namewatch.New(cfg)
}

func (g *Gateway) endpointNames() (map[string]string, hubname.Tunnel) {
	names := map[string]string{}
	t := hubname.Tunnel{Own: g.ownAddresses(), Route: func(a netip.Addr) netip.Prefix {
		if route := g.router.PeerRoute(a); route != nil {
			return route.Prefix
		}
		return netip.Prefix{}
	}}
	for _, p := range g.peers.Active() {
		if p.Endpoint() == "" {
			continue
		}
		if name := hubname.Of(p.Endpoint()); name != "" {
			names[p.Name] = name
		}
		if remote := p.Remote(); remote.IsValid() {
			t.Remotes = append(t.Remotes, remote.Addr())
		}
	}
	return names, t
}
