package settings

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// HostNetworks describes a host. The zero value accepts every route.
type HostNetworks struct {
	// Addresses lists the addresses of its interfaces.
	Addresses []netip.Addr
	// LANs lists the networks that it reaches directly, or through another than a default router.
	LANs []netip.Prefix
	// Routers lists the next hops of its routes.
	Routers []netip.Addr
}

// modemBits is the prefix length that many cellular modems report for an address in 10.0.0.0/8. Such a
// network contains the default pool, but has no other hosts.
const modemBits = 8

// HasHosts reports whether a network can be expected to have other hosts, which a route inside it would hide.
func HasHosts(network netip.Prefix) bool { return network.Bits() > modemBits && !network.IsSingleIP() }

// ErrInsideLAN is wrapped by the error for a route that would hide a part of a LAN.
var ErrInsideLAN = errors.New("lies inside this host's network")

// CheckRoute returns an error if a route would take an address, a router or a part of a LAN from the host.
func (n HostNetworks) CheckRoute(route netip.Prefix) error {
	if i := slices.IndexFunc(n.Addresses, route.Contains); i >= 0 {
		return fmt.Errorf("%v conflicts with this host's address %v", route, n.Addresses[i])
	}
	if i := slices.IndexFunc(n.Routers, route.Contains); i >= 0 {
		return fmt.Errorf("%v contains this host's router %v", route, n.Routers[i])
	}
	if n.HasRoute(route) {
		return fmt.Errorf("%v is one of this host's own networks", route)
	}
	if lan, ok := n.lanAround(route); ok {
		return fmt.Errorf("%v %w %v, and would cut off the hosts that use it there", route, ErrInsideLAN, lan)
	}
	return nil
}

// HasRoute reports whether the host has a local route for exactly this prefix. The tunnel cannot add a second one.
func (n HostNetworks) HasRoute(p netip.Prefix) bool { return slices.Contains(n.LANs, p) }

// Hides reports whether any route for a prefix, even an unreachable one, wins against the host's own route to a
// router or to a part of a LAN.
func (n HostNetworks) Hides(p netip.Prefix) bool {
	_, inLAN := n.lanAround(p)
	isRouter := p.IsSingleIP() && slices.Contains(n.Routers, p.Addr())
	return (inLAN || isRouter) && !n.HasRoute(p)
}

func (n HostNetworks) lanAround(p netip.Prefix) (netip.Prefix, bool) {
	for _, lan := range n.LANs {
		if HasHosts(lan) && lan.Bits() < p.Bits() && lan.Contains(p.Addr()) {
			return lan, true
		}
	}
	return netip.Prefix{}, false
}
