package cidr

import (
	"net/netip"
	"strings"
)

// shared is the address space of carrier-grade NAT (RFC 6598).
var shared = netip.MustParsePrefix("100.64.0.0/10")

// IsPublic reports whether an address can belong to a host on the Internet.
func IsPublic(a netip.Addr) bool {
	return a.IsGlobalUnicast() && !a.IsPrivate() && !shared.Contains(a.Unmap())
}

// PrivateAPN tells the operator how to restore the direct path to an adopted server with a private address.
const PrivateAPN = `on a private APN, put fallback = "plain" under [tun] in the site's own file, and restart the site`

// MapCaution accompanies all advice to use a map, which does not translate the addresses inside messages.
const MapCaution = "DDS and OPC UA need a setting under a map, as docs/reference/routing.md explains"

// MapRange returns a private range in which a hub can give a site's subnet another prefix. It serves as an example in
// advice, and holds 256 IPv4 subnets of the usual size. A hub blocks the unused part of such a range, so the example
// avoids the defaults of clouds and clusters, such as 10.128.0.0/9 of Google Cloud.
func MapRange(subnet netip.Prefix) netip.Prefix {
	if subnet.Addr().Is4() {
		return netip.MustParsePrefix("10.77.0.0/16")
	}
	return netip.MustParsePrefix("fd73:6865::/32")
}

// IsCatchAll reports whether p is as large as a whole block of private addresses. Such a prefix
// means "everything else", so the host is expected to have networks inside it.
func IsCatchAll(p netip.Prefix) bool {
	return p.Bits() <= 12 || p == netip.PrefixFrom(netip.AddrFrom4([4]byte{192, 168}), 16)
}

// IsLoopbackHost reports whether a host is this one, whatever the DNS says.
func IsLoopbackHost(host string) bool {
	a, _ := netip.ParseAddr(host)
	return a.IsLoopback() || strings.EqualFold(host, "localhost")
}
