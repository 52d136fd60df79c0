// Package cidr has the operations on IP prefixes that net/netip lacks. It also tells the addresses of the
// Internet from those of private networks, and holds the advice about private addresses that several commands give.
package cidr

import (
	"net/netip"
	"slices"
)

// Covers reports whether all of inner is in outer.
func Covers(outer, inner netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}

// AnyCovers reports whether all of inner is in one of the prefixes.
func AnyCovers(prefixes []netip.Prefix, inner netip.Prefix) bool {
	return slices.ContainsFunc(prefixes, func(outer netip.Prefix) bool { return Covers(outer, inner) })
}

// Last returns the last address of a prefix.
func Last(p netip.Prefix) netip.Addr {
	b := p.Addr().As16()
	for i := range p.Addr().BitLen() - p.Bits() {
		b[len(b)-1-i/8] |= 1 << (i % 8)
	}
	return netip.AddrFrom16(b).Unmap()
}
