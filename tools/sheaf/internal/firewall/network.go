package firewall

import (
	"net/netip"
	"slices"

	"sheaf/engine/host/hostnet"
)

// A Network holds a host's addresses and the routes of its main table.
type Network struct {
	// Addresses has the global addresses with their prefix lengths.
	Addresses []Segment
	// Routes has the routes that lead to an interface. It need not repeat the networks of Addresses.
	Routes []Segment
}

// NetworkFrom returns a function that reads a host's network, and leaves out what no packet from outside can use.
func NetworkFrom(read func() (*hostnet.Network, error)) func() (Network, error) {
	return func() (n Network, _ error) {
		all, err := read()
		if err != nil {
			return n, err
		}
		for _, a := range all.Addresses {
			if a.Prefix.Addr().IsGlobalUnicast() {
				n.Addresses = append(n.Addresses, Segment{a.Prefix, a.Interface})
			}
		}
		for _, r := range all.Routes {
			for _, name := range append([]string{r.Interface}, r.Hops...) {
				n.Routes = append(n.Routes, Segment{r.Prefix, name})
			}
		}
		return n.Without("").Without("lo"), nil
	}
}

// A Segment is a prefix with the interface that leads to it. The interface is empty if it is unknown.
type Segment struct {
	Prefix    netip.Prefix
	Interface string
}

// Into returns the packets that the segment's hosts send into a tunnel.
func (s Segment) Into(tunnel string) Packet {
	return Packet{
		Hook: Forward,
		IPv6: s.Prefix.Addr().Is6(),
		In:   s.Interface,
		Out:  tunnel,
		From: []netip.Prefix{s.Prefix},
	}
}

// Without returns the network without the addresses and routes of an interface.
func (n Network) Without(name string) Network {
	isOn := func(s Segment) bool { return s.Interface == name }
	return Network{slices.DeleteFunc(slices.Clone(n.Addresses), isOn), slices.DeleteFunc(slices.Clone(n.Routes), isOn)}
}

// Uplinks returns the interfaces on which peers can be expected: the one that has the endpoint's
// address, and those of the default routes. If there are none, it returns all that lead to no LAN.
func (n Network) Uplinks(endpoint netip.Addr, lans []netip.Prefix) []string {
	names := slices.Concat(
		interfacesOf(n.Addresses, func(own Segment) bool { return own.Prefix.Addr() == endpoint }),
		n.defaultInterfaces(),
	)
	if len(names) > 0 {
		return unique(names)
	}
	return interfacesOf(n.Addresses, func(own Segment) bool { return !slices.ContainsFunc(lans, own.Prefix.Overlaps) })
}

func (n Network) defaultInterfaces() []string {
	return interfacesOf(n.Routes, func(r Segment) bool { return r.Prefix.Bits() == 0 })
}

func interfacesOf(all []Segment, selects func(Segment) bool) (names []string) {
	for _, s := range all {
		if selects(s) {
			names = append(names, s.Interface)
		}
	}
	return unique(names)
}

// maxSegments bounds the parts of a LAN that are told apart. Beyond it, each interface stands for the whole LAN.
const maxSegments = 64

// Segments returns the parts of a LAN with their interfaces, whether they are attached or behind another router.
// It returns the whole LAN without an interface if no route says where it is.
func (n Network) Segments(lan netip.Prefix) []Segment {
	var inner, covering []Segment
	for _, r := range n.routesTo(lan) {
		switch {
		case r.Prefix.Bits() > lan.Bits():
			inner = append(inner, r)
		case len(covering) == 0 || r.Prefix.Bits() > covering[0].Prefix.Bits():
			covering = []Segment{r}
		case r.Prefix.Bits() == covering[0].Prefix.Bits():
			covering = append(covering, r)
		}
	}
	// A wider route, such as a company's 10.0.0.0/8, says nothing about a LAN that has routes of its own.
	if len(inner) > 0 && len(covering) > 0 && covering[0].Prefix.Bits() < lan.Bits() && !n.isAttached(covering[0]) {
		covering = nil
	}
	all := slices.Concat(covering, inner)
	for i := range all {
		if i < len(covering) || len(inner) > maxSegments {
			all[i].Prefix = lan
		}
	}
	if len(all) == 0 {
		return []Segment{{Prefix: lan}}
	}
	return unique(all)
}

// routesTo returns the routes that can be meant for a part of a LAN.
func (n Network) routesTo(lan netip.Prefix) (routes []Segment) {
	uplinks := n.defaultInterfaces()
	hasOneInterface := len(interfacesOf(n.Addresses, func(Segment) bool { return true })) == 1
	for _, r := range slices.Concat(n.Addresses, n.Routes) {
		isOwn := r.Prefix.IsSingleIP() && slices.Contains(n.Addresses, r)
		r.Prefix = r.Prefix.Masked()
		if isOwn || !r.Prefix.Overlaps(lan) {
			continue
		}
		// The default route covers every LAN, and a modem's network often does so by accident.
		isWider := r.Prefix.Bits() < lan.Bits() && slices.Contains(uplinks, r.Interface)
		hasAddress := slices.ContainsFunc(n.Addresses, func(own Segment) bool {
			return own.Interface == r.Interface && lan.Contains(own.Prefix.Addr())
		})
		isAccident := isWider && (r.Prefix.Bits() == 0 || (n.isAttached(r) && !hasAddress && !lan.IsSingleIP()))
		if !isAccident || hasOneInterface {
			routes = append(routes, r)
		}
	}
	return routes
}

// isAttached reports whether a route is that of one of the host's own networks.
func (n Network) isAttached(route Segment) bool {
	return slices.ContainsFunc(n.Addresses, func(own Segment) bool {
		return Segment{own.Prefix.Masked(), own.Interface} == route
	})
}

// unique removes the repetitions from a list, and keeps its order.
func unique[T comparable](list []T) []T {
	seen := map[T]bool{}
	return slices.DeleteFunc(list, func(v T) bool {
		isRepeated := seen[v]
		seen[v] = true
		return isRepeated
	})
}
