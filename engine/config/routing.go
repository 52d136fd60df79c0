package config

import (
	"fmt"
	"net/netip"
	"slices"

	"sheaf/internal/base/cidr"
)

// RoutingWarnings describes the valid settings that cannot carry traffic as they suggest.
//
// Only sheaf itself needs this.
func RoutingWarnings(c *Config, peers []Peer) (warnings []string) {
	own := List(c.Address)
	if c.TUN != nil {
		own = List(c.TUN.Address)
	}
	for i := range peers {
		for _, allowed := range peers[i].Allowed {
			for _, a := range own {
				if allowed.Contains(a.Addr()) && !cidr.IsCatchAll(allowed.Prefix) {
					warnings = append(warnings, fmt.Sprintf("[[peer]] %q: allowed %v contains this gateway's "+
						"own tunnel address %v, which the peer cannot use: list the peer's tunnel address instead",
						peers[i].Name, allowed.Prefix, a.Addr()))
				}
			}
		}
	}
	for i, f := range c.Forward {
		to, _ := netip.ParseAddrPort(f.To) // This was validated earlier.
		server := netip.PrefixFrom(to.Addr(), to.Addr().BitLen())
		isGuest := c.VM != nil && IsGuestAddr(c.VM, to.Addr())
		if !isGuest && !slices.ContainsFunc(peers, func(p Peer) bool { return p.allows(server) }) {
			warnings = append(warnings, fmt.Sprintf(
				"[[forward]] %d: to = %q is behind no peer: add %v to a peer's allowed list",
				i+1, f.To, to.Addr()))
		}
	}
	return warnings
}
