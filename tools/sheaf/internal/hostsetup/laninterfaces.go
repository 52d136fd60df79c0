package hostsetup

import (
	"slices"

	"sheaf/engine/host/forwarding"
	"sheaf/tools/sheaf/internal/base/machine"
)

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
