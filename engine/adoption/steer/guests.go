package steer

import (
	"net/netip"
	"slices"

	"sheaf/engine/host/hostconns"
)

// This file steers the virtual machines that are attached to the gateway. Their packets reach the gateway without
// passing the host, so they need no policy rules, and are no evidence about the host's firewall or NAT.

// Guests lists the networks of the gateway's virtual machines.
type Guests []netip.Prefix

// Has reports whether an address is a guest's.
func (g Guests) Has(a netip.Addr) bool { return contains(g, a) }

// Cover reports whether all addresses of a subnet are guests'.
func (g Guests) Cover(subnet netip.Prefix) bool {
	return slices.ContainsFunc(g, func(p netip.Prefix) bool {
		return p.Contains(subnet.Addr()) && p.Bits() <= subnet.Bits()
	})
}

// separate returns the subnets, preceded by each guest network that is only a part of one. The guests then stay in the
// tunnel if the rest of that subnet is given back.
func (g Guests) separate(subnets []netip.Prefix) (all []netip.Prefix) {
	for _, network := range g {
		if Guests(subnets).Cover(network) && !slices.Contains(subnets, network) {
			all = append(all, network)
		}
	}
	return append(all, subnets...)
}

// omit returns a copy of the sources without those of the guests.
func (g Guests) omit(sources []netip.Prefix) []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(sources), g.Cover)
}

// ignores reports whether a client's packets are left to the gateway's other routes. That is so if the client is not
// steered, and no policy rule can have brought its packets here.
func (s *Site) ignores(v *server, client netip.Addr) bool {
	if s.cfg.Rules != nil && !v.guests.Has(client) {
		return false
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.phase == phaseDirect {
		return !v.carriesAlone(client)
	}
	return !v.selects(client)
}

// planGuests makes the packet path follow the guests of a server's plan. The caller holds the site's lock.
func (s *Site) planGuests(v *server) {
	var confined []netip.Prefix
	for _, source := range v.plan.Sources {
		if v.guests.Cover(source) && s.cfg.Paths != nil && s.cfg.Paths.IsConfined(source.Addr()) {
			confined = append(confined, source)
		}
	}
	if v.phase == phaseDirect && v.confined != nil && !slices.Equal(confined, v.confined) {
		s.reset(v, v.plan)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.confined = confined
}

// carriesAlone reports whether a client uses the tunnel although the server has been given back to the host. That is so
// for a guest that has no other path. The caller holds mu.
func (s *server) carriesAlone(client netip.Addr) bool {
	return s.phase == phaseDirect && contains(s.confined, client)
}

// carriesFor is like carries for one client.
func (s *server) carriesFor(client netip.Addr) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.phase.carries() || s.carriesAlone(client)
}

// IsOrphanedGuest reports whether a client is a guest whose connection the gateway does not know. After a crash, the
// host's connection tracking lists such connections of other devices, but only the server's packets reveal a guest's.
func (s *Site) IsOrphanedGuest(address, client netip.AddrPort) bool {
	v := s.server(address)
	return v != nil && v.guests.Has(client.Addr()) && !v.knows(hostconns.Conn{Client: client})
}
