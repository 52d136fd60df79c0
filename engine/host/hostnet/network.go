// Package hostnet reads the interfaces, addresses and routes of the host.
package hostnet

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"sheaf/internal/base/prefixtable"
	"sheaf/netstack/tun"
)

// A Network is a snapshot of the kernel's interfaces, addresses and routes.
type Network struct {
	Interfaces []Interface
	Addresses  []Entry
	// Routes has the main table, and OtherRoutes the forwarding routes of the tables that policy rules select.
	Routes, OtherRoutes []Entry
	MarkRules           []MarkRule

	index *prefixtable.Table[[]Entry] // index is built from Routes on first use.
}

// ReadAddresses returns the interfaces and addresses that it can read. It leaves out the routes,
// of which a router can have a million.
func ReadAddresses() *Network {
	n := new(Network)
	interfaces, _ := net.Interfaces()
	for _, i := range interfaces {
		n.Interfaces = append(n.Interfaces, newInterface(i.Name, i.MTU, i.Flags))
		addresses, _ := i.Addrs()
		for _, a := range addresses {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				n.Addresses = append(n.Addresses, Entry{Prefix: p, Interface: i.Name})
			}
		}
	}
	return n
}

// An Interface is a network interface.
type Interface struct {
	Name       string
	MTU        int
	IsUp       bool
	IsLoopback bool
	// IsPointToPoint means that no LAN is attached, as with a modem or a VPN.
	IsPointToPoint bool
	// LacksCarrier is set if nothing is connected to the interface.
	LacksCarrier bool
	IsTUN        bool
	// Master names the bridge or bond of which the interface is a port, if any.
	Master string
}

func newInterface(name string, mtu int, flags net.Flags) Interface {
	return Interface{
		Name:           name,
		MTU:            mtu,
		IsUp:           flags&net.FlagUp != 0,
		IsLoopback:     flags&net.FlagLoopback != 0,
		IsPointToPoint: flags&net.FlagBroadcast == 0,
	}
}

// An Entry is either an interface address with its prefix length, or a route.
type Entry struct {
	Prefix     netip.Prefix
	Interface  string   // Interface is empty unless the entry belongs to exactly one interface.
	Hops       []string // Hops lists the interfaces of a multipath route.
	IsSpare    bool     // IsSpare marks a reject route that another route for the prefix can override.
	IsFallback bool     // IsFallback marks a reject route that a gateway installed.
	IsOnward   bool     // IsOnward marks a route to a network that is not directly connected.
	Metric     int      // Metric applies only to routes.
	// Age is the time since an address was added, or zero if that is unknown.
	Age time.Duration
}

// IsSpecific reports whether a route leads to a particular network. A default route does not, nor do the parts into which
// a VPN divides it.
func (e Entry) IsSpecific() bool {
	const minBits = 3
	return e.Prefix.Bits() >= minBits
}

// A MarkRule is another program's policy rule that selects packets by their firewall mark.
type MarkRule struct {
	Priority int
	IsIPv6   bool
}

// Within returns the routes for p and for the prefixes inside it.
func (n *Network) Within(p netip.Prefix) (routes []Entry) {
	if n.index == nil {
		n.index = new(prefixtable.Table[[]Entry])
		for _, r := range n.Routes {
			same, _ := n.index.Get(r.Prefix)
			n.index.Insert(r.Prefix, append(same, r))
		}
	}
	for _, same := range n.index.Subnets(p) {
		routes = append(routes, same...)
	}
	return routes
}

// HasRoute reports whether the host has a route for p that satisfies like.
func (n *Network) HasRoute(p netip.Prefix, like func(Entry) bool) bool {
	for _, part := range tun.KernelPrefixes(p) {
		if !slices.ContainsFunc(n.Within(part), func(r Entry) bool { return r.Prefix == part && like(r) }) {
			return false
		}
	}
	return true
}

// Interface returns the named interface, or nil.
func (n *Network) Interface(name string) *Interface {
	for i := range n.Interfaces {
		if n.Interfaces[i].Name == name {
			return &n.Interfaces[i]
		}
	}
	return nil
}

// Uplink returns the interface of the first default route, or nil.
func (n *Network) Uplink() *Interface {
	for _, r := range n.Routes {
		if r.Prefix.Bits() == 0 && r.Interface != "" {
			return n.Interface(r.Interface)
		}
	}
	return nil
}
