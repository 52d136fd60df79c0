package netstack

import (
	"github.com/vishvananda/netlink"

	"sheaf/netstack/tun"
)

// IsFallback reports whether r is an unreachable route that a gateway has installed.
func IsFallback(r *netlink.Route) bool { return tun.IsFallback(r) }

// IsSpare reports whether r discards packets and yields to a TUN route for the same prefix.
func IsSpare(r *netlink.Route) bool { return tun.IsSpare(r) }

// IsOnward reports whether r leads to a network that is not directly connected.
func IsOnward(r *netlink.Route) bool { return tun.IsOnward(r) }
