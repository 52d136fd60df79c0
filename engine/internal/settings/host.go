package settings

import (
	"net/netip"
	"slices"
)

// A Host describes the machine of a site. Its lists are empty unless the gateway installs routes on it.
type Host struct {
	// Addresses lists the addresses of its interfaces.
	Addresses []netip.Addr
	// LANs lists the networks that it reaches directly, or through another than a default router.
	LANs []netip.Prefix
	// Routers lists the next hops of its routes.
	Routers []netip.Addr
	// HasStack is false in the slim build, whose split mode needs a local firewall rule.
	HasStack bool
}

// isLocal reports whether a prefix is a LAN, a part of one, or a router's address. A route for it would
// take packets from the site's own hosts.
func (h Host) isLocal(p netip.Prefix) bool {
	covers := func(lan netip.Prefix) bool { return lan.Bits() <= p.Bits() && lan.Contains(p.Addr()) }
	return slices.ContainsFunc(h.LANs, covers) || p.IsSingleIP() && slices.Contains(h.Routers, p.Addr())
}
