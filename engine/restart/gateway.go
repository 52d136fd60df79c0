package restart

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"

	"sheaf/engine/adoption/adoptrelay"
	"sheaf/engine/adoption/packetleg"
	"sheaf/engine/host/localnet"
	"sheaf/engine/keylog"
	"sheaf/engine/routing/peers"
	"sheaf/engine/routing/routes"
	"sheaf/engine/split/hosttcp"
	"sheaf/engine/tlsterm"
	"sheaf/netstack"
)

// A Gateway has the parts in which a gateway's connections end.
type Gateway struct {
	Peers    *peers.Set
	Router   *routes.Router
	Hosts    *hosttcp.Terminator
	Adoption *adoptrelay.Hub
	// Local is the stack of userspace mode or of the [[tls]] and [[upstream]] tables, or nil.
	Local *netstack.Stack
	// Network is the one for remote clients.
	Network localnet.Network
	TLS     tlsterm.Servers
	Keys    *keylog.Keys
	Site    *Site // Site is nil unless the gateway can steer adopted servers.

	// Permits reports whether a peer may have a connection between a host behind it and one at this end.
	// If peer is nil, the question is whether any peer or guest may.
	Permits func(peer *peers.Peer, remote, local netip.AddrPort, isLocalClient bool) bool
	Log     *slog.Logger
}

// A Site is the part of a gateway that chooses the paths to adopted servers.
type Site struct {
	Packets *packetleg.Dialer
	// Resume returns the function that runs a device's relay, or nil if that is no longer permitted.
	Resume func(context.Context, *netstack.Resumed) (run func())
}

// stacks returns those that are open.
func (g *Gateway) stacks() []*netstack.Stack {
	all := []*netstack.Stack{g.Local, g.Adoption.Stack()}
	if g.Hosts.HasStarted() {
		all = append(all, g.Hosts.Stack())
	}
	if g.Site != nil {
		all = append(all, g.Site.Packets.Stack())
	}
	return slices.DeleteFunc(all, func(s *netstack.Stack) bool { return s == nil })
}

// relays returns all that are running.
func (g *Gateway) relays() (all []*netstack.Relay) {
	for _, s := range g.stacks() {
		all = append(all, s.Relays()...)
	}
	if g.Hosts.HasStarted() {
		all = append(all, g.Hosts.Sockets().Relays()...)
	}
	return all
}
