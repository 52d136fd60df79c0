package setkeys

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"sheaf/engine/config"
	"sheaf/internal/base/cidr"
)

// Access derives what a site may reach and what it routes to the hub. The reach keys of the fleet's and
// the site's settings extend both, so that no peer file or invitation has to change with them.
type Access struct {
	hub         *config.Config
	fleet, site *config.Sites
	// ownLANs has the site's subnets that are not mapped, if they are known.
	ownLANs []netip.Prefix
}

// AccessOf returns the access of a site whose peer has the given site table, which may be nil.
func AccessOf(hub *config.Config, site *config.Sites) Access {
	return Access{hub: hub, fleet: cmp.Or(hub.Sites, new(config.Sites)), site: cmp.Or(site, new(config.Sites))}
}

// At returns the access without added routes to a peer's own LANs, which the peer would decline. The fleet's reach
// names those LANs if the sites may reach each other.
func (a Access) At(peer *config.Peer) Access {
	a.ownLANs = slices.DeleteFunc(config.List(peer.Allowed), netip.Prefix.IsSingleIP)
	for _, atHub := range peer.Map {
		a.ownLANs = slices.DeleteFunc(a.ownLANs, func(p netip.Prefix) bool { return p == parsePrefix(atHub) })
	}
	return a
}

// OmitsRoutes reports whether an added destination is one of the site's own LANs.
func (a Access) OmitsRoutes() bool {
	return slices.ContainsFunc(a.added(), func(destination string) bool {
		return slices.Contains(a.ownLANs, RouteTo(destination))
	})
}

func (a Access) added() []string { return slices.Concat(a.fleet.Reach, a.site.Reach) }

// Reach returns the reach key of a peer or an invitation, with the added destinations.
func (a Access) Reach(own []string) []string {
	if own == nil {
		own = []string{"local"}
	}
	return union(own, a.added())
}

// Routes returns what the site routes to the hub, or nil if the hub does not know that.
func (a Access) Routes() []netip.Prefix { return a.ExtendRoutes(a.listedRoutes()) }

// listedRoutes returns the routes key of the settings, or else the routes that sites get when they join.
func (a Access) listedRoutes() []netip.Prefix {
	routes := a.routesKey()
	if len(routes) == 0 && a.hub.Enrol != nil {
		routes = a.hub.Enrol.Routes
	}
	return config.List(routes)
}

func (a Access) routesKey() config.Prefixes {
	if a.site.Routes != nil {
		return a.site.Routes
	}
	return a.fleet.Routes
}

// ExtendRoutes adds a route for each added destination that has none. An empty list stays empty, because
// a site would replace all its routes with the new ones. Routes that a site would refuse are left out.
func (a Access) ExtendRoutes(routes []netip.Prefix) []netip.Prefix {
	routes, _ = a.extendRoutes(routes) // The command that adds a destination reports the error.
	return routes
}

func (a Access) extendRoutes(routes []netip.Prefix) (_ []netip.Prefix, err error) {
	if len(routes) == 0 {
		return nil, nil
	}
	routes = slices.Clone(routes)
	for _, destination := range a.added() {
		switch route := RouteTo(destination); {
		case cidr.AnyCovers(routes, route), slices.Contains(a.ownLANs, route):
		case a.containsEndpoint(route):
			err = fmt.Errorf("reach: a route to %s would include the address at which sites dial a hub: "+
				"use the hub's tunnel address or a narrower prefix",
				destination)
		case len(routes) >= config.MaxEnrolPrefixes:
			err = fmt.Errorf(
				"reach: %s needs a route, but a site can have at most %d: use a shorter prefix that covers several",
				destination, config.MaxEnrolPrefixes)
		default:
			routes = append(routes, route)
		}
	}
	return routes, err
}

// sentRoutes returns the routes for the site's settings. A site declines a wide route that contains one of its own
// networks, and the hub does not know all of those. Each destination inside such a route therefore gets its own too,
// while the list has room.
func (a Access) sentRoutes() []netip.Prefix {
	routes := a.Routes()
	for _, destination := range a.added() {
		route := RouteTo(destination)
		isServed := slices.ContainsFunc(routes, func(wide netip.Prefix) bool { return a.canStandFor(wide, route) })
		isUsable := cidr.AnyCovers(routes, route) && !slices.Contains(a.ownLANs, route) && !a.containsEndpoint(route)
		if !isServed && isUsable && len(routes) < config.MaxEnrolPrefixes {
			routes = append(routes, route)
		}
	}
	return routes
}

// canStandFor reports whether a site that has been sent the wide route gains nothing from the narrow one.
func (a Access) canStandFor(wide, narrow netip.Prefix) bool {
	if !cidr.Covers(wide, narrow) {
		return false
	}
	// A site has accepted these routes when it joined.
	isGranted := a.hub.Enrol != nil && slices.Contains(config.List(a.hub.Enrol.Routes), wide)
	// A site that has the same LAN also declines a route to one of its hosts.
	isHostOfLAN := narrow.IsSingleIP() && isLANSized(wide)
	return wide == narrow || isGranted || isHostOfLAN
}

// isLANSized reports whether a prefix is no larger than a usual LAN.
func isLANSized(p netip.Prefix) bool { return p.Bits() >= 64 || (p.Addr().Is4() && p.Bits() >= 24) }

func (a Access) containsEndpoint(route netip.Prefix) bool {
	enrol := cmp.Or(a.hub.Enrol, new(config.Enrol))
	hubs := slices.Concat(a.fleet.Hubs, a.site.Hubs, enrol.Hubs, []config.EnrolHub{{Endpoint: enrol.Endpoint}})
	return slices.ContainsFunc(hubs, func(hub config.EnrolHub) bool {
		endpoint, err := netip.ParseAddrPort(hub.Endpoint)
		return err == nil && route.Contains(endpoint.Addr().Unmap())
	})
}

func (a Access) addsRoutes() bool { return len(a.sentRoutes()) > len(a.listedRoutes()) }

// SendsRoutes reports whether the site's settings have routes, which can replace those in its own file.
func (a Access) SendsRoutes() bool { return len(a.routesKey()) > 0 || a.addsRoutes() }

// LostRoutes returns the routes of an earlier access that this one no longer covers.
func (a Access) LostRoutes(earlier Access) []netip.Prefix {
	return slices.DeleteFunc(earlier.Routes(), func(p netip.Prefix) bool { return cidr.AnyCovers(a.Routes(), p) })
}

// NewDestinations returns the added destinations that an earlier access lacked.
func (a Access) NewDestinations(earlier Access) []string {
	return slices.DeleteFunc(a.added(), func(d string) bool { return slices.Contains(earlier.added(), d) })
}

// WithRoutes returns a peer's site table, which may be nil, with the routes that the added destinations need.
func WithRoutes(hub *config.Config, site *config.Sites, peer *config.Peer) *config.Sites {
	a := AccessOf(hub, site).At(peer)
	if !a.addsRoutes() {
		return site
	}
	table := *a.site
	table.Routes = nil
	for _, route := range a.sentRoutes() {
		table.Routes = append(table.Routes, config.Prefix{Prefix: route})
	}
	return &table
}

// RouteTo returns the route for a valid destination, which is a prefix, an address or a server.
func RouteTo(destination string) netip.Prefix {
	if server, err := netip.ParseAddrPort(destination); err == nil {
		return netip.PrefixFrom(server.Addr(), server.Addr().BitLen())
	}
	return parsePrefix(destination)
}
