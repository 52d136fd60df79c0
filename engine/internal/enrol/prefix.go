package enrol

import (
	"fmt"
	"net/netip"
	"slices"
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

// covers reports whether inner lies within outer.
func covers(outer, inner netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}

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
		return fmt.Errorf("the hub's endpoint %v is inside its routes %v, which would make a routing loop: use another endpoint or narrower routes", a, routes)
	}
	return nil
}

func lastAddr(p netip.Prefix) netip.Addr {
	b := p.Addr().As16()
	for i := range p.Addr().BitLen() - p.Bits() {
		b[len(b)-1-i/8] |= 1 << (i % 8)
	}
	return netip.AddrFrom16(b).Unmap()
}

// maxCandidates ends the search in a huge pool that a peer's prefix covers.
const maxCandidates = 1 << 20

// firstFree returns the lowest prefix of a length in a pool that is not taken.
func firstFree(pool netip.Prefix, bits int, taken func(netip.Prefix) bool) (netip.Prefix, bool) {
	for a, n := pool.Addr(), 0; pool.Contains(a) && n < maxCandidates; n++ {
		p := netip.PrefixFrom(a, bits)
		if !taken(p) {
			return p, true
		}
		a = lastAddr(p).Next()
	}
	return netip.Prefix{}, false
}
