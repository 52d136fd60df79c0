//go:build linux

package tun

import (
	"iter"
	"net/netip"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"sheaf/internal/base/cidr"
	"sheaf/internal/base/prefixtable"
)

// hostRoutes indexes the routes that other programs have put into the main table, so that adding
// a route needs no listing. It learns of new routes from the kernel's announcements. IPv4 does not
// announce every deletion, so deleted routes stay in the index until the next listing.
type hostRoutes struct {
	kernel, events *routeSocket
	includes       func(route) bool

	// index is nil if the last listing failed.
	index *prefixtable.Table[[]route]
	// changes counts the announcements since the last listing.
	changes int
}

// maxChanges is how many announcements are applied before the routes are listed again.
const maxChanges = 1 << 14

// reload rebuilds the index and returns all of the kernel's routes.
func (h *hostRoutes) reload() ([]route, error) {
	h.events.pending(func(syscall.NetlinkMessage) {}) // The listing supersedes the queued announcements.
	routes, err := h.kernel.list()
	if err != nil {
		h.index = nil
		return nil, err
	}

	h.index = new(prefixtable.Table[[]route])
	h.changes = 0
	for _, r := range routes {
		h.insert(r)
	}
	return routes, nil
}

// update adds the routes that have appeared since the last call.
func (h *hostRoutes) update() (err error) {
	complete := h.index != nil && h.events.pending(func(m syscall.NetlinkMessage) {
		h.changes++
		if m.Header.Type != unix.RTM_NEWROUTE {
			return
		}
		if r, ok := parseRoute(m.Data); ok {
			h.insert(r)
		}
	})

	if !complete || h.changes > maxChanges {
		_, err = h.reload()
	}
	return err
}

func (h *hostRoutes) insert(r route) {
	// IPv6 has link-local and multicast routes on every interface.
	if a := r.prefix.Addr(); !h.includes(r) || a.IsLinkLocalUnicast() || a.IsMulticast() {
		return
	}
	if same, _ := h.index.Get(r.prefix); !slices.Contains(same, r) {
		h.index.Insert(r.prefix, append(same, r))
	}
}

// find returns the first indexed route for exactly p that matches.
func (h *hostRoutes) find(p netip.Prefix, matches func(route) bool) (route, bool) {
	same, _ := h.index.Get(p)
	if i := slices.IndexFunc(same, matches); i >= 0 {
		return same[i], true
	}
	return route{}, false
}

// findCurrent is like find for the routes that the kernel has now.
func (h *hostRoutes) findCurrent(p netip.Prefix, matches func(route) bool) (r route, found bool, err error) {
	if err := h.update(); err != nil {
		return r, false, err
	}

	r, found = h.find(p, matches)
	if found && h.changes > 0 { // The route may have been deleted since the last listing.
		if _, err := h.reload(); err != nil {
			return r, false, err
		}
		r, found = h.find(p, matches)
	}
	return r, found, nil
}

// within yields the routes for p and for the prefixes inside it.
func (h *hostRoutes) within(p netip.Prefix) iter.Seq[route] {
	return func(yield func(route) bool) {
		for _, same := range h.index.Subnets(p) {
			for _, r := range same {
				if !yield(r) {
					return
				}
			}
		}
	}
}

// isSupernet reports whether p is a catch-all or contains a directly connected network.
func (h *hostRoutes) isSupernet(p netip.Prefix) bool {
	for r := range h.within(p) {
		if r.isConnected() {
			return true
		}
	}
	return cidr.IsCatchAll(p)
}

// diversion returns a more specific route that takes some of the packets for p. Such routes are
// expected inside a supernet, so none is returned there.
func (h *hostRoutes) diversion(p netip.Prefix) (route, bool) {
	for r := range h.within(p) {
		if r.prefix != p {
			return r, !h.isSupernet(p)
		}
	}
	return route{}, false
}
