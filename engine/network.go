package engine

import (
	"context"
	"net"
	"net/netip"

	"sheaf/engine/host/localnet"
	"sheaf/tunnel"
)

// A network says where a gateway opens its sockets and looks names up.
type network struct {
	// tunnel carries the tunnel, the bridge, the health checks, and the connections to upstreams and adopted servers.
	// It is nil for the host's network.
	tunnel tunnel.Network
	// local carries the forwards, the connections of [terminate] and their trials, the page and the metrics.
	// It dials only for remote clients.
	local localnet.Network
	// resolver watches the names of the peers' endpoints while the tunnel is up. If it is nil, they are not watched.
	resolver resolver
}

// A resolver looks up host names, as [net.Resolver] does.
type resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// networkFor returns the network for the argument of [NewOn], which may be nil. The callers of NewOn rely on the host
// for the local sockets, and a [tunnel.Network] need not have a resolver.
func networkFor(given tunnel.Network) network {
	if given == nil {
		return network{resolver: net.DefaultResolver}
	}
	return network{tunnel: given}
}

// isHost reports whether the tunnel uses the host's network.
func (n network) isHost() bool { return n.tunnel == nil }

// toUpstreams returns the network for the backends of the [[tls]] and [[upstream]] tables.
func (n network) toUpstreams() localnet.Network {
	if n.isHost() {
		return n.local
	}
	return localnet.On(n.tunnel)
}
