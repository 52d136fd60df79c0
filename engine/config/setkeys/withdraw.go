package setkeys

import (
	"fmt"
	"net/netip"
	"slices"

	"sheaf/engine/config"
	"sheaf/internal/base/cidr"
)

// This file lets reach-= withdraw the destinations that sites were created with. Init writes those into [enrol], and
// enrolment copies them into each peer's own reach.

// withdraw notes the items that sites were created with, and returns the change for the list that reach+= extends.
func (e *editor) withdraw(c Change) Change {
	var rest []string
	for _, item := range c.items() {
		isAdded := slices.ContainsFunc(e.currentList(KeyReach), sameAs(item))
		isInPeer := func(p config.Peer) bool { return slices.ContainsFunc(p.Reach, sameAs(item)) }
		// Taking back the fleet's reach+= leaves a destination to the sites that were invited with it.
		isInitial := slices.ContainsFunc(e.file.initialReach(), sameAs(item)) ||
			(!isAdded && slices.ContainsFunc(e.file.included, isInPeer))
		if isInitial {
			e.withdrawn = append(e.withdrawn, item)
		}
		if isAdded || !isInitial {
			rest = append(rest, item)
		}
	}
	c.value = quoteList(rest)
	return c
}

// initialReach returns the site's own reach, or for the fleet that of newly invited sites.
func (f *File) initialReach() []string {
	switch {
	case f.peer != nil:
		return f.peer.Reach
	case f.cfg.Enrol != nil:
		return f.cfg.Enrol.Reach
	}
	return nil
}

// Withdraws reports whether the change has withdrawn one of the destinations that a site is created with.
func (f *File) Withdraws(reach []string) bool { return len(f.remaining(reach)) < len(reach) }

func (f *File) remaining(reach []string) []string {
	return slices.DeleteFunc(slices.Clone(reach), func(item string) bool {
		return slices.ContainsFunc(f.withdrawn, sameAs(item))
	})
}

// changeInitialReach writes the lists without the withdrawn destinations. An empty list stays in its file, because a
// missing one would permit all local networks.
func (f *File) changeInitialReach(e *editor) error {
	f.withdrawn = e.withdrawn
	if len(f.withdrawn) == 0 {
		return nil
	}
	for i := range f.included {
		peer := &f.included[i]
		if !f.Withdraws(peer.Reach) {
			continue
		}
		narrow := func(site *editor) { site.setIn(site.file.table, KeyReach, quoteList(f.remaining(peer.Reach))) }
		if err := f.changeSite(peer.Name, narrow); err != nil {
			return fmt.Errorf("site %q: %w", peer.Name, err)
		}
		f.NarrowedSites = append(f.NarrowedSites, peer.Name)
	}
	e.text = f.text
	switch reach := f.initialReach(); {
	case f.peer != nil:
		e.setIn(f.table, KeyReach, quoteList(f.remaining(reach)))
	case f.Withdraws(reach):
		e.setIn("enrol", KeyReach, quoteList(f.remaining(reach)))
		e.withdrawRoutes()
	}
	return f.accept(e)
}

// withdrawRoutes takes the routes to the withdrawn destinations from the fleet.
func (e *editor) withdrawRoutes() {
	f := e.file
	if routes, isChanged := f.narrowRoutes(config.List(f.cfg.Enrol.Routes)); isChanged {
		e.setIn("enrol", KeyRoutes, quoteList(texts(routes)))
	}
	// A site that has joined has the route in its own file, and drops it only if the hub sends another list.
	mustSend := len(f.NarrowedSites) > 0 || len(f.Access().routesKey()) > 0
	if routes, isChanged := f.narrowRoutes(f.Access().listedRoutes()); isChanged && mustSend {
		e.set(KeyRoutes, quoteList(texts(routes)))
	}
}

// narrowRoutes replaces the route to each withdrawn destination with routes to the permitted destinations inside it.
func (f *File) narrowRoutes(routes []netip.Prefix) (narrowed []netip.Prefix, isChanged bool) {
	permitted := slices.Clone(f.cfg.Enrol.Reach)
	for i := range f.included {
		permitted = append(permitted, f.included[i].Reach...)
		if f.included[i].Reach == nil {
			permitted = append(permitted, "local")
		}
	}
	permitted = f.remaining(union(nil, permitted))
	for _, route := range routes {
		isWithdrawn := slices.ContainsFunc(f.withdrawn, func(item string) bool { return RouteTo(item) == route })
		isNeeded := slices.ContainsFunc(permitted, func(item string) bool {
			return item == "local" || cidr.Covers(RouteTo(item), route)
		})
		if !isWithdrawn || isNeeded || cidr.AnyCovers(config.List(f.cfg.Enrol.Pool), route) {
			narrowed = append(narrowed, route)
			continue
		}
		isChanged = true
		for _, item := range permitted {
			if inner := RouteTo(item); route.Overlaps(inner) &&
				!slices.Contains(routes, inner) && !cidr.AnyCovers(narrowed, inner) {
				narrowed = append(narrowed, inner)
			}
		}
	}
	return narrowed, isChanged && len(narrowed) > 0 && len(narrowed) <= config.MaxEnrolPrefixes
}
