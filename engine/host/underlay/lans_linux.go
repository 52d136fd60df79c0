package underlay

import (
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"sheaf/netstack/tun"
)

// minLANBits is the length below which a route counts as a default route, or a part of one.
const minLANBits = 8

// LANs returns the host's local networks, and the routers of all its routes. A network is local if the
// main table reaches it directly, or through a router that no default route uses. Tunnels, raw-IP modems
// and other links without broadcast lead to none. What cannot be read is left out.
func LANs() (lans []netip.Prefix, routers []netip.Addr) {
	routes, _ := netlink.RouteList(nil, netlink.FAMILY_ALL) // An interrupted listing is followed by a new event.
	links, _ := net.Interfaces()
	return classify(routes, func(index int) bool {
		return slices.ContainsFunc(links, func(l net.Interface) bool {
			return l.Index == index && l.Flags&net.FlagBroadcast == 0
		})
	})
}

func classify(routes []netlink.Route, isPointToPoint func(link int) bool) (lans []netip.Prefix, routers []netip.Addr) {
	var upstream []netip.Addr
	for i := range routes {
		via := routersOf(&routes[i])
		routers = append(routers, via...)
		if destination(&routes[i]).Bits() < minLANBits {
			upstream = append(upstream, via...)
		}
	}
	for i := range routes {
		r := &routes[i]
		leadsUpstream := slices.ContainsFunc(routersOf(r), func(a netip.Addr) bool {
			return slices.Contains(upstream, a)
		})
		if p := destination(r); p.Bits() >= minLANBits && r.Type == unix.RTN_UNICAST &&
			!leadsUpstream && !isPointToPoint(r.LinkIndex) {
			lans = append(lans, p)
		}
	}
	slices.SortFunc(routers, netip.Addr.Compare)
	return lans, slices.Compact(routers)
}

// Containers returns the networks of the host's own containers, in ascending order. What cannot be read is left out.
func Containers() []netip.Prefix {
	links, _ := net.Interfaces()
	links = slices.DeleteFunc(links, func(l net.Interface) bool { return !tun.IsContainerBridge(l.Name) })
	if len(links) == 0 {
		return nil
	}
	routes, _ := netlink.RouteList(nil, netlink.FAMILY_ALL) // An interrupted listing is followed by a new event.
	return attachedNetworks(routes, links)
}

// attachedNetworks returns the networks that some links reach without a router.
func attachedNetworks(routes []netlink.Route, links []net.Interface) (networks []netip.Prefix) {
	for i := range routes {
		r := &routes[i]
		p := destination(&routes[i])
		isOnLink := slices.ContainsFunc(links, func(l net.Interface) bool { return l.Index == r.LinkIndex })
		if isOnLink && len(routersOf(r)) == 0 && p.Bits() >= minLANBits && p.Addr().IsGlobalUnicast() {
			networks = append(networks, p)
		}
	}
	slices.SortFunc(networks, netip.Prefix.Compare)
	return slices.Compact(networks)
}

// destination returns the invalid prefix, whose length is -1, for a route without one.
func destination(r *netlink.Route) netip.Prefix {
	p, _ := netip.ParsePrefix(r.Dst.String())
	return p
}

func routersOf(r *netlink.Route) (all []netip.Addr) {
	hops := []net.IP{r.Gw}
	for _, hop := range r.MultiPath {
		hops = append(hops, hop.Gw)
	}
	for _, hop := range hops {
		if a, ok := netip.AddrFromSlice(hop); ok {
			all = append(all, a.Unmap())
		}
	}
	return all
}
