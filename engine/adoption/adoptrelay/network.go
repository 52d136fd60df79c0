package adoptrelay

import (
	"context"
	"net"
	"net/netip"

	hostdial "sheaf/internal/base/dial"
	"sheaf/tunnel"
)

// Network is how the hub reaches the servers.
type Network struct {
	Lookup LookupFunc
	Dial   func(ctx context.Context, address string) (net.Conn, error)
	// Source returns the hub's address for connections to a server, or zero if it has no route there.
	Source func(server net.Addr) netip.Addr
}

// A resolver is a network that has a DNS of its own.
type resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// NetworkOf returns the given network, or the host's if that is nil.
func NetworkOf(network tunnel.Network) Network {
	n := Network{Lookup: net.DefaultResolver.LookupNetIP, Dial: hostdial.TCP, Source: tunnel.HostNetwork{}.Source}
	if network != nil {
		n.Source = network.Source
		n.Dial = func(ctx context.Context, address string) (net.Conn, error) { return network.DialTCP(ctx, address, 0) }
	}
	if r, ok := network.(resolver); ok {
		n.Lookup = r.LookupNetIP
	}
	return n
}
