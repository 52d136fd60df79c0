package setkeys

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/binding"
	"sheaf/engine/config/sitekeys"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/cidr"
)

// Limits returns the reasons for which keys lack their full effect at a site that has accepted them.
// Each is a clause that can follow "but". A key may also be the name of a table.
func Limits(hub *config.Config, peer *config.Peer, keys []string, shell advice.Shell) (reasons []string) {
	all := Describe(hub, peer)
	isNamed := func(key string) bool { return slices.Contains(keys, key) || slices.Contains(keys, Table(key)) }
	setsSplitKey := slices.ContainsFunc(all, func(s status.Setting) bool {
		return Table(s.Key) == sitekeys.Split && s.Key != sitekeys.SplitEnabled &&
			s.Source != SourceDefault && isNamed(s.Key)
	})
	switch on, off := SplitMode(hub.Sites, peer.Site); {
	case off && setsSplitKey:
		reasons = append(reasons, "split mode is off there")
	case !on && !off && hub.Split != nil && isNamed(sitekeys.SplitEnabled):
		reasons = append(reasons, "the hub's own [split] table keeps split mode on if the site has that table too")
	case on:
		heartbeat := durationOf(all, sitekeys.Heartbeat)
		if own := cmp.Or(hub.Split, new(config.Split)).Heartbeat; own.Set && own.Duration < heartbeat {
			heartbeat = own.Duration
			if isNamed(sitekeys.Heartbeat) {
				reasons = append(reasons, fmt.Sprintf("the hub's own split.heartbeat of %v is shorter, and applies",
					heartbeat))
			}
		}
		reasons = append(reasons, windowLimits(all, heartbeat, keys)...)
	}
	if Find(all, KeyRoutes).Value == sitekeys.EmptyList && isNamed(KeyRoutes) {
		reasons = append(reasons, "an empty list leaves the site the routes of its own file")
	}
	if unrouted := unroutedDestinations(AccessOf(hub, peer.Site)); len(unrouted) > 0 && isNamed(KeyReach) {
		reasons = append(reasons,
			"the hub sends no route to "+strings.Join(unrouted, " and ")+", so the site's own file needs one")
	}
	if atSites := siteGateways(hub, peer); len(atSites) > 0 && isNamed(KeyReach) {
		reasons = append(reasons,
			"only reach in a site's own file opens that site's gateway at "+strings.Join(atSites, " and "))
	}
	if refused := unreachableRoutes(hub, peer); len(refused) > 0 && isNamed(KeyRoutes) {
		reasons = append(reasons, "the site's reach at the hub excludes "+
			strings.Join(refused, " and ")+` (see "`+shell.Here("sheaf set reach+=PREFIX")+`")`)
	}
	if refused := unreachablePorts(hub, peer); len(refused) > 0 && isNamed(sitekeys.Protocols) {
		reasons = append(reasons, "the site's reach at the hub excludes "+
			strings.Join(refused, " and ")+` (see "`+shell.Here("sheaf set reach+=ADDR:PORT")+`")`)
	}
	return reasons
}

// LocalLimits is like [Limits] for the settings that a gateway uses itself.
func LocalLimits(inEffect []status.Setting, keys []string) (reasons []string) {
	if Find(inEffect, sitekeys.SplitEnabled).Value != "true" {
		return nil
	}
	if slices.Contains(keys, sitekeys.SplitEnabled) && Find(inEffect, sitekeys.SplitEnabled).Source == SourceLocal {
		reasons = append(reasons, "split mode starts only with a peer that has it on too")
	}
	if slices.Contains(keys, sitekeys.Heartbeat) {
		reasons = append(reasons, "a peer's split.heartbeat applies if it is shorter")
	}
	return append(reasons, windowLimits(inEffect, durationOf(inEffect, sitekeys.Heartbeat), keys)...)
}

// windowLimits reports the windows that exceed the heartbeat, whose frame takes the waiting messages along.
func windowLimits(all []status.Setting, heartbeat time.Duration, keys []string) (reasons []string) {
	for _, key := range []string{"split.window", "split.confirm_window"} {
		if durationOf(all, key) > heartbeat &&
			(slices.Contains(keys, key) || slices.Contains(keys, sitekeys.Heartbeat)) {
			reasons = append(reasons, fmt.Sprintf("the split.heartbeat of %v can end %s early", heartbeat, key))
		}
	}
	return reasons
}

// unroutedDestinations returns the added destinations for which the hub cannot give a site a route.
func unroutedDestinations(a Access) []string {
	routes := a.Routes()
	return slices.DeleteFunc(a.added(), func(destination string) bool {
		return cidr.AnyCovers(routes, RouteTo(destination))
	})
}

// siteGateways returns the added destinations that are on a site's gateway.
func siteGateways(hub *config.Config, peer *config.Peer) []string {
	return slices.DeleteFunc(AccessOf(hub, peer.Site).added(), func(destination string) bool {
		return !IsSiteGateway(hub, destination)
	})
}

// IsSiteGateway reports whether a valid destination is a tunnel address other than the hub's.
func IsSiteGateway(hub *config.Config, destination string) bool {
	route := RouteTo(destination)
	if hub.TUN == nil || !route.IsSingleIP() {
		return false
	}
	isOwn := slices.ContainsFunc(hub.TUN.Address, func(p config.Prefix) bool { return p.Addr() == route.Addr() })
	isRelayed := slices.ContainsFunc(hub.Upstreams, func(u config.Upstream) bool {
		return slices.ContainsFunc(u.Addresses(), func(a netip.AddrPort) bool { return a.Addr() == route.Addr() })
	})
	return !isOwn && !isRelayed &&
		slices.ContainsFunc(hub.TUN.Address, func(p config.Prefix) bool { return p.Contains(route.Addr()) })
}

// unreachableRoutes returns the routes of a site for which the hub is certain to refuse its connections.
func unreachableRoutes(hub *config.Config, peer *config.Peer) (refused []string) {
	reach, _ := config.ParseReach(AccessOf(hub, peer.Site).Reach(peer.Reach)) // The configuration has been validated.
	if reach.Local || reach.Gateway || reach.Peers {
		return nil // What these cover depends on the hub's networks.
	}
	permitted := reach.Prefixes
	for _, service := range reach.Services {
		permitted = append(permitted, netip.PrefixFrom(service.Addr(), service.Addr().BitLen()))
	}
	routes := cmp.Or(peer.Site, new(config.Sites)).Routes
	if routes == nil && hub.Sites != nil {
		routes = hub.Sites.Routes
	}
	for _, route := range routes {
		// Every site gets a route to the hub's tunnel address, so that it can ping the hub and answer it.
		leadsToHub := hub.TUN != nil &&
			slices.ContainsFunc(hub.TUN.Address, func(p config.Prefix) bool { return route.Contains(p.Addr()) })
		if hub.TUN == nil && hub.Enrol != nil {
			leadsToHub = slices.ContainsFunc(hub.Enrol.Pool, func(p config.Prefix) bool {
				return route.Contains(p.Addr().Next())
			})
		}
		if !leadsToHub && !slices.ContainsFunc(permitted, route.Overlaps) {
			refused = append(refused, route.String())
		}
	}
	return refused
}

// unreachablePorts names the fleet's brokers' ports on which the hub is certain to refuse a site's connections.
func unreachablePorts(hub *config.Config, peer *config.Peer) (refused []string) {
	reach, _ := config.ParseReach(AccessOf(hub, peer.Site).Reach(peer.Reach)) // The configuration has been validated.
	if hub.Sites == nil || reach.Local || reach.Gateway || reach.Peers || len(reach.Prefixes) > 0 {
		return nil
	}
	for _, port := range binding.NamedTCPPorts(hub.Sites.Protocols) {
		if !slices.ContainsFunc(reach.Services, func(s netip.AddrPort) bool { return s.Port() == port }) {
			refused = append(refused, fmt.Sprint("port ", port))
		}
	}
	return refused
}

// Find returns the setting with a key, or the zero value.
func Find(all []status.Setting, key string) status.Setting {
	if i := slices.IndexFunc(all, func(s status.Setting) bool { return s.Key == key }); i >= 0 {
		return all[i]
	}
	return status.Setting{}
}

func durationOf(all []status.Setting, key string) time.Duration {
	d, _ := time.ParseDuration(Find(all, key).Value) // This package has formatted the value.
	return d
}
