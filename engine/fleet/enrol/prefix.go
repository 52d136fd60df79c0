package enrol

import (
	"fmt"
	"net/netip"
	"slices"

	"sheaf/internal/base/cidr"
)

func hostPrefix(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

func hostPrefixes(all []netip.Addr) (out []netip.Prefix) {
	for _, a := range all {
		out = append(out, hostPrefix(a))
	}
	return out
}

func contains(all []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(all, func(p netip.Prefix) bool { return p.Contains(a) })
}

// isDefaultRoute reports whether a prefix is a default route or one of its halves. A peer that has
// one does not own the addresses in it.
func isDefaultRoute(p netip.Prefix) bool { return p.Bits() <= 1 }

// checkDisjoint returns an error if one of the prefixes overlaps one of those that owner has.
func checkDisjoint(prefixes, taken []netip.Prefix, owner string) error {
	for _, p := range prefixes {
		if i := slices.IndexFunc(taken, p.Overlaps); i >= 0 {
			return fmt.Errorf("%v overlaps %v of %s", p, taken[i].Masked(), owner)
		}
	}
	return nil
}

// checkNoLoop returns an error if a site would route a hub's own address into the tunnel.
func checkNoLoop(routes []netip.Prefix, endpoint string) error {
	if a, err := netip.ParseAddrPort(endpoint); err == nil && contains(routes, a.Addr()) {
		return fmt.Errorf(
			"the hub's endpoint %v is inside its routes %v, which would make a routing loop: use another endpoint or narrower routes",
			a, routes)
	}
	return nil
}

// firstFree returns the lowest prefix of a length in a pool that overlaps none of the taken ones.
// It sorts taken.
func firstFree(pool netip.Prefix, bits int, taken []netip.Prefix) (netip.Prefix, bool) {
	slices.SortFunc(taken, func(a, b netip.Prefix) int { return a.Masked().Addr().Compare(b.Masked().Addr()) })
	p := netip.PrefixFrom(pool.Addr(), bits)
	for _, t := range taken {
		if t.Overlaps(p) {
			both := netip.PrefixFrom(p.Addr(), min(bits, t.Bits()))
			p = netip.PrefixFrom(cidr.Last(both).Next(), bits)
		}
	}
	return p, pool.Contains(p.Addr())
}
