package settings

import (
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"sheaf/engine/config"
	"sheaf/engine/config/sitekeys"
	"sheaf/tunnel"
)

// mergeRoutes gives the hubs the listed routes. It declines those that would take something away from
// this site, so that one such conflict does not keep the other settings from it.
func (m *merged) mergeRoutes(listed config.Prefixes, others []config.Peer) {
	hasIPv6 := len(m.host.Addresses) == 0 || slices.ContainsFunc(m.host.Addresses, netip.Addr.Is6)
	var usable config.Prefixes
	for _, route := range listed {
		if route.Addr().Is6() && !hasIPv6 {
			continue
		}
		if err := m.checkRoute(route.Prefix, others); err != nil {
			m.kept |= sitekeys.KeptRoutes
			m.declined = append(m.declined, err)
			continue
		}
		usable = append(usable, route)
	}
	for i := range m.hubs {
		p := &m.hubs[i]
		allowed := slices.Clone(usable)
		for _, own := range p.Allowed {
			// A map needs its prefixes in allowed.
			if !slices.Contains(usable, own) && (len(usable) == 0 || len(p.Map) > 0 || !replaces(m.Config, "routes")) {
				allowed = append(allowed, own)
				if len(listed) > 0 {
					m.kept |= sitekeys.KeptRoutes
				}
			}
		}
		p.Allowed = allowed
	}
}

// checkRoute returns the reason for declining a route, if there is one. Only a new route must fit the host's
// networks. If a new network could take a route away, the packets for it would leave unencrypted.
func (m *merged) checkRoute(route netip.Prefix, others []config.Peer) error {
	if slices.Contains(routesOf(m.hubs), route) {
		return nil
	}
	if err := m.checkConfigured(route, others); err != nil {
		return err
	}
	canInstall := slices.Contains(m.host.installed, route) || !m.host.HasRoute(route)
	if slices.Contains(m.host.accepted, route) && canInstall {
		return nil
	}
	if m.host.IsBooting {
		return fmt.Errorf("%v cannot be checked before this host has its networks", route)
	}
	return m.checkNetworks(route)
}

// checkNetworks returns an error if a route does not fit the host's networks.
func (m *merged) checkNetworks(route netip.Prefix) error {
	host := m.host.HostNetworks
	if m.TUN != nil { // The tunnel's own network may be a route.
		host.Addresses = slices.DeleteFunc(slices.Clone(host.Addresses), func(a netip.Addr) bool {
			return slices.ContainsFunc(m.TUN.Address, func(p config.Prefix) bool { return p.Addr() == a })
		})
	}
	return host.CheckRoute(route)
}

// checkConfigured returns an error if a route contains a hub's endpoint, or overlaps a prefix of this end or of
// another peer.
func (m *merged) checkConfigured(route netip.Prefix, others []config.Peer) error {
	for _, hub := range m.hubs {
		if a, err := netip.ParseAddrPort(hub.Endpoint); err == nil && route.Contains(a.Addr().Unmap()) {
			return fmt.Errorf("%v contains the hub's endpoint %v", route, a)
		}
	}
	taken := routesOf(others)
	if m.VM != nil {
		taken = append(taken, config.GuestNetworks(m.VM)...)
	}
	if m.Terminate != nil {
		taken = append(taken, config.List(m.Terminate.Prefixes)...)
	}
	if i := slices.IndexFunc(taken, route.Overlaps); i >= 0 {
		return fmt.Errorf("%v overlaps %v in the site's own configuration", route, taken[i])
	}
	return nil
}

func routesOf(peers []config.Peer) (all []netip.Prefix) {
	for _, p := range peers {
		all = append(all, config.List(p.Allowed)...)
	}
	return all
}

// whyDeclined explains the declined routes in one line. It is empty if there are none.
func (m *merged) whyDeclined() string {
	switch len(m.declined) {
	case 0:
		return ""
	case 1:
		return fmt.Sprint("declines a route: ", m.declined[0])
	}
	return fmt.Sprintf("declines %d routes; the first: %v", len(m.declined), m.declined[0])
}

// describeHost returns the host as it is now, with the routes that the site has accepted on it.
func (s *Site) describeHost() Host {
	host := s.host()
	host.accepted = s.accepted
	host.installed = routesOf(s.effect.hubs)
	return host
}

// ConflictsWithHost reports whether the site would decline a new route because of the host's networks.
func (s *Site) ConflictsWithHost(route netip.Prefix) bool {
	return s.effect.checkNetworks(route) != nil
}

// acceptRoutes remembers the hub's routes that are in effect. It forgets a route only when neither the applied
// settings nor those to which the site may return have it.
func (s *Site) acceptRoutes() {
	applied, _ := s.applied.decode()
	good, _ := s.machine.good.decode()
	listed := config.List(slices.Concat(applied.Routes, good.Routes))
	known := slices.Concat(s.accepted, routesOf(s.effect.hubs))
	s.accepted = nil
	for _, route := range listed {
		if slices.Contains(known, route) && !slices.Contains(s.accepted, route) {
			s.accepted = append(s.accepted, route)
		}
	}
}

// followHost adds the declined routes that fit the host's networks after a change.
func (s *Site) followHost() {
	if !s.hostChanged.Swap(false) {
		return
	}
	m := s.mergeValid(s.local, s.applied)
	for _, route := range s.accepted {
		if m.host.Hides(route) && !s.effect.host.Hides(route) {
			s.log.Warn(
				"a route of the hub stays in the tunnel, although it now lies inside one of this host's networks and hides the hosts there",
				"route", route)
		}
	}
	if reflect.DeepEqual(m.Peers, s.effect.Peers) {
		s.effect = m
	} else if err := s.put(s.applied); err != nil && !errors.Is(err, tunnel.ErrClosed) {
		s.log.Error("cannot adapt the hub's routes to the host's networks", "err", err)
	}
}
