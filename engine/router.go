package engine

import (
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/gaissmai/bart"

	"sheaf/engine/internal/config"
	"sheaf/netstack"
)

// router decides whom an address belongs to, by the longest prefix among the peers' routes and the
// networks at this end. Look-ups take no lock.
type router struct {
	peers *peerRegistry
	local atomic.Pointer[localNetworks]
}

// zone is a class of addresses, as the reach setting names them.
type zone uint8

const (
	zoneOther   zone = iota // The address is on the Internet, link-local or multicast.
	zoneLocal               // The address is in a network behind this gateway.
	zoneGateway             // The address belongs to the gateway's host.
	zonePeers               // The address is in a peer's subnet.
)

// location is the result of looking up an address.
type location struct {
	zone zone
	// bits is the length of the prefix that matched.
	bits int
	// route is nil outside zonePeers.
	route *peerRoute
}

// localNetworks describes this end. It is replaced when the host's addresses or routes change.
type localNetworks struct {
	table bart.Table[location]
	// forwarding is true in TUN mode, where a packet can go wherever the host routes it.
	forwarding bool
}

// sharedAddressSpace is the range for carrier-grade NAT (RFC 6598). Like the private ranges it counts
// as local by default, because a default route does not lead it out of an organisation.
var sharedAddressSpace = netip.MustParsePrefix("100.64.0.0/10")

func newRouter(peers *peerRegistry) *router {
	r := &router{peers: peers}
	r.local.Store(new(localNetworks))
	return r
}

// locate looks up an address. A peer wins a tie, but never takes an address of the host itself.
func (r *router) locate(a netip.Addr) location {
	local := r.local.Load()
	here, isHere := local.table.Lookup(a)
	switch route := r.peers.ByAddr(a); {
	case route != nil && mayClaim(route.Prefix, a) && (!isHere || here.zone != zoneGateway && route.Prefix.Bits() >= here.bits):
		return location{zonePeers, route.Prefix.Bits(), route}
	case isHere:
		return here
	case !local.forwarding, a.IsPrivate() && !a.Is4In6(), sharedAddressSpace.Contains(a):
		return location{zone: zoneLocal}
	}
	return location{zone: zoneOther}
}

// shareOf names the peer whose share of a common table the address a uses. It returns "" if a
// belongs to no peer, or if there is no other peer to leave room for.
func (r *router) shareOf(a netip.Addr) string {
	if route := r.locate(a).route; route != nil && len(route.Sources) > 0 && r.peers.Len() > 1 {
		return route.Sources[0].name
	}
	return ""
}

// defaultBits is the length below which a prefix counts as a default route or a part of one.
const defaultBits = 3

// mayClaim reports whether a peer's prefix covers an address that it contains. A default route does
// not cover link-local, loopback, multicast or IPv4-mapped addresses.
func mayClaim(p netip.Prefix, a netip.Addr) bool {
	return p.Bits() >= defaultBits || a.IsGlobalUnicast() && !a.Is4In6()
}

// isOwn reports whether a is an address of the gateway's host.
func (r *router) isOwn(a netip.Addr) bool { return r.locate(a).zone == zoneGateway }

// belongsTo reports whether p may use a as a source address.
func (r *router) belongsTo(a netip.Addr, p *peer) bool { return r.locate(a).route.Allows(p) }

// within reports whether reach permits all traffic to the address a at this location. A listed prefix
// covers the gateway's host or a peer's subnet only if it is at least as specific as they are:
// permitting 10.0.0.0/8 for the servers does not let the sites inside it talk to each other.
func (l location) within(reach *config.Reach, a netip.Addr) bool {
	if l.zone == zoneLocal && reach.Local || l.zone == zoneGateway && reach.Gateway || l.zone == zonePeers && reach.Peers {
		return true
	}
	return slices.ContainsFunc(reach.Prefixes, func(p netip.Prefix) bool {
		return p.Contains(a) && (l.zone == zoneLocal || p.Bits() >= l.bits)
	})
}

// setLocal replaces the networks at this end. In TUN mode, which forwarding indicates, packets can
// reach all of the host's networks. Otherwise they reach only the prefixes of [terminate].
func (r *router) setLocal(cfg *Config, host netstack.HostNetworks, forwarding bool) {
	local := &localNetworks{forwarding: forwarding}
	insert := func(z zone, prefixes ...netip.Prefix) {
		for _, p := range prefixes {
			local.table.Insert(p, location{zone: z, bits: p.Bits()})
		}
	}
	var terminated []netip.Prefix
	if t := cfg.Terminate; t != nil {
		terminated = config.List(t.Prefixes)
	}
	insert(zoneLocal, terminated...)
	for _, p := range host.Routed {
		// Link-local routes are excluded, because they lead to a cloud's metadata service.
		if forwarding && p.Addr().IsGlobalUnicast() {
			insert(zoneLocal, p)
		}
	}
	for _, p := range host.Own {
		if forwarding || slices.ContainsFunc(terminated, p.Overlaps) {
			insert(zoneGateway, p)
		}
	}
	insert(zoneLocal, config.LocalPrefixes(cfg)...)
	r.local.Store(local)
}
