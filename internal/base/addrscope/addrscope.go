// Package addrscope tells the addresses of the Internet from those of private networks.
package addrscope

import "net/netip"

// shared is the address space of carrier-grade NAT (RFC 6598).
var shared = netip.MustParsePrefix("100.64.0.0/10")

// IsPublic reports whether an address can belong to a host on the Internet.
func IsPublic(a netip.Addr) bool {
	return a.IsGlobalUnicast() && !a.IsPrivate() && !shared.Contains(a.Unmap())
}
