//go:build !linux

package underlay

import "net/netip"

// LANs returns nothing, because a gateway installs routes only on Linux.
func LANs() (lans []netip.Prefix, routers []netip.Addr) { return nil, nil }

// Containers returns nothing, because a gateway steers connections only on Linux.
func Containers() []netip.Prefix { return nil }
