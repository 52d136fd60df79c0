package hostsetup

import (
	"cmp"
	"fmt"
	"io"
	"net/netip"
	"slices"

	"sheaf/engine/config"
	"sheaf/engine/host/hostnet"
	"sheaf/internal/base/cidr"
)

// A MapOverlap is a route of a hub's host that leads to addresses in the range of a map.
type MapOverlap struct {
	Range netip.Prefix
	Route hostnet.Entry
}

// FindMapOverlap returns the first of the ranges that overlaps one of the host's own routes. It leaves out a range that
// the hub already blocks, so it must be called before the range is saved. A hub without a TUN interface changes no route.
func (h *Host) FindMapOverlap(cfg *config.Config, ranges ...netip.Prefix) (_ MapOverlap, ok bool) {
	if cfg.TUN == nil || len(ranges) == 0 {
		return MapOverlap{}, false
	}

	n := h.ReadNetwork()
	routes := slices.DeleteFunc(slices.Concat(n.Routes, n.OtherRoutes), func(r hostnet.Entry) bool {
		return r.IsSpare || r.IsFallback || !r.IsSpecific()
	})
	for _, a := range n.Addresses {
		if slices.Contains(config.List(cfg.TUN.Address), a.Prefix) { // The routes of this interface lead to the sites.
			routes = slices.DeleteFunc(routes, func(r hostnet.Entry) bool { return r.Interface == a.Interface })
		}
	}

	for _, within := range ranges {
		isBlocked := slices.ContainsFunc(n.Routes, func(r hostnet.Entry) bool {
			return r.IsFallback && cidr.Covers(r.Prefix, within)
		})
		i := slices.IndexFunc(routes, func(r hostnet.Entry) bool { return r.Prefix.Overlaps(within) })
		if i >= 0 && !isBlocked {
			return MapOverlap{within, routes[i]}, true
		}
	}
	return MapOverlap{}, false
}

// Write prints a warning, with the commands that give the range back.
func (o MapOverlap) Write(w io.Writer, undo []string) {
	fmt.Fprintf(w, "\nWarning: --map %v overlaps this host's route to %v on %s. "+
		"The hub reserves the map's addresses for its sites, so this host can lose the servers that have them.\n",
		o.Range, o.Route.Prefix, cmp.Or(o.Route.Interface, "several interfaces"))
	step{"If those addresses are in use, undo this command, and repeat it with another range", undo}.write(w)
}
