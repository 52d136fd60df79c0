package doctor

import (
	"net/netip"
	"slices"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/base/machine"
)

// This file finds the servers on a hub's side whose addresses the hub has reserved for a map.

// fixMapRange is the fix for such a server.
const fixMapRange = `if you mean a server on this side, give the sites another range; see "Change the range of a map" in docs/reference/routing.md`

// serversToLocate returns the servers that have failed, and those that must be on this side because the hub connects to them
// for its sites. It returns none in userspace mode, in which a map changes no route of the host. It also returns
// none at a site, whose map translates the very servers that it is meant to reach.
func (d *doctor) serversToLocate() []netip.AddrPort {
	if d.net == nil || !machine.IsHub(d.cfg) {
		return nil
	}

	servers := slices.Clone(d.failedTrials)
	for _, server := range serversByUse(d.running.Peers) {
		if isReportedDown(d.running, server) {
			servers = append(servers, server)
		}
	}
	for i := range d.running.Adopted {
		servers = append(servers, d.running.Adopted[i].Addresses...)
	}
	slices.SortFunc(servers, netip.AddrPort.Compare)
	return slices.Compact(servers)
}

// checkMaps warns if a server lies in a site's mapped subnet, or in the rest of a map's range, which the hub blocks.
func (d *doctor) checkMaps(server netip.AddrPort, refused []engine.RefusedSubnet) {
	own := d.fallbackRoute(hostPrefix(server.Addr()))
	site, atSite, mapped := d.findMapping(server.Addr())
	if mapped.IsValid() && mapped.Bits() >= own.Prefix.Bits() {
		// A device at the site may well be meant, unless the host has a route of its own to that address.
		say := d.caution
		if own.IsSpecific() {
			say = d.warn
		}
		say(subjectRoutes, plain(fixMapRange), "%v lies in %v, to which the hub maps %s of %s, so its packets go to that site",
			server, mapped, atSite, site)
		return
	}

	for _, r := range refused {
		// The host's own route wins against the unreachable route if it is at least as specific.
		if r.Reason == status.RefusedMap && r.Prefix.Contains(server.Addr()) && r.Prefix.Bits() > own.Prefix.Bits() {
			d.warn(subjectRoutes, plain(fixMapRange), "%v lies in %v, which this hub blocks because it is the range of a map",
				server, r.Prefix)
			return
		}
	}
}

// findMapping returns the peer's subnet that a map translates to a prefix with an address. That prefix is zero without one.
func (d *doctor) findMapping(a netip.Addr) (peer, atPeer string, mapped netip.Prefix) {
	for i := range d.cfg.Peers {
		for from, to := range d.cfg.Peers[i].Map {
			if p, err := netip.ParsePrefix(to); err == nil && p.Contains(a) {
				return d.cfg.Peers[i].Name, from, p
			}
		}
	}
	return "", "", netip.Prefix{}
}
