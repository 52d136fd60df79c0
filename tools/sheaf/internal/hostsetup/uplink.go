package hostsetup

import (
	"context"
	"net/netip"
	"slices"
	"strings"
)

// uplinks returns the interfaces on which peers can be expected: the one that has the endpoint's
// address, and those of the default routes. If there are none, it returns all that lead to no LAN.
func (h *Host) uplinks(ctx context.Context, g Gateway) (names []string) {
	if i, ok := h.Interfaces[g.Endpoint]; ok {
		names = append(names, i.Name)
	}
	for _, command := range []string{"ip -4 route show default", "ip -6 route show default"} {
		words := strings.Fields(h.query(ctx, command))
		for i := 1; i < len(words); i++ {
			if words[i-1] == "dev" && words[i] != "lo" {
				names = append(names, words[i])
			}
		}
	}
	if len(names) > 0 {
		return names
	}
	for _, own := range h.Attached {
		if !slices.ContainsFunc(g.LANs, func(lan netip.Prefix) bool { return lan.Overlaps(own) }) {
			names = append(names, h.Interfaces[own.Addr()].Name)
		}
	}
	return names
}
