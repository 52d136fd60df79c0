package hostsetup

import (
	"net/netip"
	"slices"

	"sheaf/engine/host/forwarding"
	"sheaf/tools/sheaf/internal/base/machine"
)

// interfacesTo returns the interfaces on which a LAN's packets arrive. It returns none if only a default route leads
// there, and the tunnel's if the LAN is a peer's.
func interfacesTo(n *machine.Network, lan netip.Prefix, tunnel string) (names []string) {
	var inside, covering []machine.Entry
	for _, e := range slices.Concat(n.Addresses, n.Routes, n.OtherRoutes) {
		if e.IsFallback {
			e.Interface = tunnel
		}
		isUnusable := (e.Interface == "" && len(e.Hops) == 0) || (!e.IsSpecific() && e.Prefix != lan)
		switch {
		case isUnusable || !e.Prefix.Overlaps(lan):
		case e.Prefix != lan && isModem(n, e.Interface): // Its addresses overlap a LAN only by accident.
		case e.Prefix.Bits() >= lan.Bits():
			inside = append(inside, e)
		case len(covering) == 0 || e.Prefix.Bits() > covering[0].Prefix.Bits():
			covering = []machine.Entry{e}
		case e.Prefix.Bits() == covering[0].Prefix.Bits():
			covering = append(covering, e)
		}
	}

	if len(inside) == 0 {
		inside = covering
	}
	for _, e := range inside {
		if e.Interface != "" {
			names = append(names, e.Interface)
		}
		names = append(names, e.Hops...)
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "lo" })
}

// isModem reports whether an interface has a default route, but no LAN.
func isModem(n *machine.Network, name string) bool {
	i := n.Interface(name)
	return i != nil && i.IsPointToPoint &&
		slices.ContainsFunc(n.Routes, func(r machine.Entry) bool { return r.Prefix.Bits() == 0 && r.Interface == name })
}

// uplinkOf returns the interface of the first default route of an IP version, or "".
func uplinkOf(n *machine.Network, v forwarding.Version) string {
	for _, r := range n.Routes {
		if r.Prefix.Bits() == 0 && r.Interface != "" && v.Has(r.Prefix) {
			return r.Interface
		}
	}
	return ""
}

// hasOtherInterface reports whether the host has an interface beside some known ones. One that is down counts too, but
// not the unconfigured tunnels that the kernel creates by itself, such as sit0.
func hasOtherInterface(n *machine.Network, known ...string) bool {
	return slices.ContainsFunc(n.Interfaces, func(i machine.Interface) bool {
		return !i.IsLoopback && !slices.Contains(known, i.Name) && (i.IsUp || !i.IsPointToPoint)
	})
}
