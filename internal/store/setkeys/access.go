package setkeys

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"sheaf/engine/config"
)

// Access derives what a site may reach and what it routes to the hub. The reach keys of the fleet's and
// the site's settings extend both, so that no peer file or invitation has to change with them.
type Access struct {
	hub         *config.Config
	fleet, site *config.Sites
}

// AccessOf returns the access of a site whose peer has the given site table, which may be nil.
func AccessOf(hub *config.Config, site *config.Sites) Access {
	return Access{hub, cmp.Or(hub.Sites, new(config.Sites)), cmp.Or(site, new(config.Sites))}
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
		case isCovered(route, routes):
		case a.containsEndpoint(route):
			err = fmt.Errorf("reach: a route to %s would include the address at which sites dial a hub: use the hub's tunnel address or a narrower prefix", destination)
		case len(routes) >= config.MaxEnrolPrefixes:
			err = fmt.Errorf("reach: %s needs a route, but a site can have at most %d: use a shorter prefix that covers several", destination, config.MaxEnrolPrefixes)
		default:
			routes = append(routes, route)
		}
	}
	return routes, err
}

func (a Access) containsEndpoint(route netip.Prefix) bool {
	enrol := cmp.Or(a.hub.Enrol, new(config.Enrol))
	hubs := slices.Concat(a.fleet.Hubs, a.site.Hubs, enrol.Hubs, []config.EnrolHub{{Endpoint: enrol.Endpoint}})
	return slices.ContainsFunc(hubs, func(hub config.EnrolHub) bool {
		endpoint, err := netip.ParseAddrPort(hub.Endpoint)
		return err == nil && route.Contains(endpoint.Addr().Unmap())
	})
}

func (a Access) addsRoutes() bool { return len(a.Routes()) > len(a.listedRoutes()) }

// SendsRoutes reports whether the site's settings have routes, which can replace those in its own file.
func (a Access) SendsRoutes() bool { return len(a.routesKey()) > 0 || a.addsRoutes() }

// LostRoutes returns the routes of an earlier access that this one no longer covers.
func (a Access) LostRoutes(earlier Access) []netip.Prefix {
	return slices.DeleteFunc(earlier.Routes(), func(p netip.Prefix) bool { return isCovered(p, a.Routes()) })
}

// NewDestinations returns the added destinations that an earlier access lacked.
func (a Access) NewDestinations(earlier Access) []string {
	return slices.DeleteFunc(a.added(), func(d string) bool { return slices.Contains(earlier.added(), d) })
}

// WithRoutes returns a peer's site table, which may be nil, with the routes that the added destinations need.
func WithRoutes(hub *config.Config, site *config.Sites) *config.Sites {
	a := AccessOf(hub, site)
	if !a.addsRoutes() {
		return site
	}
	table := *a.site
	table.Routes = nil
	for _, route := range a.Routes() {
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
