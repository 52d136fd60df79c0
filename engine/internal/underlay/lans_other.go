//go:build !linux

package underlay

import "net/netip"

// LANs returns nothing, because a gateway installs routes only on Linux.
func LANs() (lans []netip.Prefix, routers []netip.Addr) { return nil, nil }
