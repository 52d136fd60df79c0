package routes

import (
	"net/netip"
	"slices"
	"sync/atomic"

	"sheaf/engine/config"
	"sheaf/engine/fleet/refusal"
	"sheaf/engine/routing/peers"
	"sheaf/internal/base/prefixtable"
	"sheaf/netstack/tun"
)

// Router decides whom an address belongs to, by the longest prefix among the peers' routes and the
// networks at this end. Look-ups take no lock.
type Router struct {
	peers *peers.Registry
	local atomic.Pointer[localNetworks]
}

// Zone is a class of addresses, as the reach setting names them.
type Zone uint8

// These are the zones.
const (
	ZoneOther   Zone = iota // The address is on the Internet, link-local or multicast.
	ZoneLocal               // The address is in a network behind this gateway.
	ZoneGateway             // The address belongs to the gateway's host.
	ZonePeers               // The address is in a peer's subnet.
)

// Location is the result of looking up an address.
type Location struct {
	Zone Zone
	// Bits is the length of the prefix that matched.
	Bits int
	// Route is nil outside ZonePeers.
	Route *peers.Route
}

// localNetworks describes this end. It is replaced when the host's addresses or routes change.
type localNetworks struct {
	table prefixtable.Table[Location]
	// forwarding is true in TUN mode, where a packet can go wherever the host routes it.
	forwarding bool
}

// sharedAddressSpace is the range for carrier-grade NAT (RFC 6598). Like the private ranges it counts
// as local by default, because a default route does not lead it out of an organisation.
var sharedAddressSpace = netip.MustParsePrefix("100.64.0.0/10")

// NewRouter returns a router that knows no networks at this end yet.
func NewRouter(registry *peers.Registry) *Router {
	r := &Router{peers: registry}
	r.local.Store(new(localNetworks))
	return r
}

// Locate looks up an address. A peer wins a tie, but never takes an address of the host itself.
func (r *Router) Locate(a netip.Addr) Location {
	local := r.local.Load()
	here, isHere := local.table.Lookup(a)
	switch route := r.peers.ByAddr(a); {
	case route != nil && mayClaim(route.Prefix, a) &&
		(!isHere || (here.Zone != ZoneGateway && route.Prefix.Bits() >= here.Bits)):
		return Location{ZonePeers, route.Prefix.Bits(), route}
	case isHere:
		return here
	case !local.forwarding, a.IsPrivate() && !a.Is4In6(), sharedAddressSpace.Contains(a):
		return Location{Zone: ZoneLocal}
	}
	return Location{Zone: ZoneOther}
}

// PeerRoute returns the longest of the peers' routes that contains a, or nil. Unlike Locate, it
// ignores the networks at this end.
func (r *Router) PeerRoute(a netip.Addr) *peers.Route { return r.peers.ByAddr(a) }

// ShareOf names the peer whose share of a common table the address a uses. It returns "" if a
// belongs to no peer, or if there is no other peer to leave room for.
func (r *Router) ShareOf(a netip.Addr) string {
	if route := r.Locate(a).Route; route != nil && len(route.Sources) > 0 && r.peers.Len() > 1 {
		return route.Sources[0].Name
	}
	return ""
}

// SoleSource returns the peer that has sent every packet from the tunnel with the source address a.
// The inbound filter drops such packets from all others. The result is nil if no peer, or more than
// one, may use the address.
func (r *Router) SoleSource(a netip.Addr) *peers.Peer {
	if route := r.Locate(a).Route; route != nil && len(route.Sources) == 1 {
		return route.Sources[0]
	}
	return nil
}

// mayClaim reports whether a peer's prefix covers an address that it contains. A default route does
// not cover link-local, loopback, multicast or IPv4-mapped addresses.
func mayClaim(p netip.Prefix, a netip.Addr) bool {
	return !refusal.IsDefault(p) || (a.IsGlobalUnicast() && !a.Is4In6())
}

// IsOwn reports whether a is an address of the gateway's host.
func (r *Router) IsOwn(a netip.Addr) bool { return r.Locate(a).Zone == ZoneGateway }

// BelongsTo reports whether p may use a as a source address.
func (r *Router) BelongsTo(a netip.Addr, p *peers.Peer) bool { return r.Locate(a).Route.Allows(p) }

// Within reports whether reach permits all traffic to the address a at this location. A listed prefix
// covers the gateway's host or a peer's subnet only if it is at least as specific as they are:
// permitting 10.0.0.0/8 for the servers does not let the sites inside it talk to each other.
func (l Location) Within(reach *config.Reach, a netip.Addr) bool {
	switch {
	case l.Zone == ZoneLocal && reach.Local, l.Zone == ZoneGateway && reach.Gateway, l.Zone == ZonePeers && reach.Peers:
		return true
	}
	return slices.ContainsFunc(reach.Prefixes, func(p netip.Prefix) bool {
		return p.Contains(a) && (l.Zone == ZoneLocal || p.Bits() >= l.Bits)
	})
}

// SetLocal replaces the networks at this end. In TUN mode, which forwarding indicates, packets can
// reach all of the host's networks. Otherwise they reach only the prefixes of [terminate].
func (r *Router) SetLocal(cfg *config.Config, host tun.HostNetworks, forwarding bool) {
	local := &localNetworks{forwarding: forwarding}
	insert := func(z Zone, prefixes ...netip.Prefix) {
		for _, p := range prefixes {
			local.table.Insert(p, Location{Zone: z, Bits: p.Bits()})
		}
	}
	var terminated []netip.Prefix
	if t := cfg.Terminate; t != nil {
		terminated = config.List(t.Prefixes)
	}
	insert(ZoneLocal, terminated...)
	for _, p := range host.Routed {
		// Link-local routes are excluded, because they lead to a cloud's metadata service.
		if forwarding && p.Addr().IsGlobalUnicast() {
			insert(ZoneLocal, p)
		}
	}
	for _, p := range host.Own {
		if forwarding || slices.ContainsFunc(terminated, p.Overlaps) {
			insert(ZoneGateway, p)
		}
	}
	if forwarding && cfg.TUN != nil {
		// host.Own comes from the local routes, and may lack a tunnel address. Linux adds the route of an IPv6 address
		// asynchronously, and another program may have deleted an address that the gateway has yet to restore.
		for _, p := range cfg.TUN.Address {
			insert(ZoneGateway, netip.PrefixFrom(p.Addr(), p.Addr().BitLen()))
		}
	}
	insert(ZoneLocal, config.LocalPrefixes(cfg)...)
	r.local.Store(local)
}
