package hostsetup

import (
	"slices"

	"sheaf/engine/host/forwarding"
	"sheaf/engine/host/hostnet"
)

// uplinkOf returns the interface of the first default route of an IP version, or "".
func uplinkOf(n *hostnet.Network, v forwarding.Version) string {
	for _, r := range n.Routes {
		if r.Prefix.Bits() == 0 && r.Interface != "" && v.Has(r.Prefix) {
			return r.Interface
		}
	}
	return ""
}

// hasOtherInterface reports whether the host has an interface beside some known ones. One that is down counts too, but
// not the unconfigured tunnels that the kernel creates by itself, such as sit0.
func hasOtherInterface(n *hostnet.Network, known ...string) bool {
	return slices.ContainsFunc(n.Interfaces, func(i hostnet.Interface) bool {
		return !i.IsLoopback && !slices.Contains(known, i.Name) && (i.IsUp || !i.IsPointToPoint)
	})
}
