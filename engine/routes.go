package engine

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"sheaf/engine/internal/config"
	"sheaf/netstack"
)

// routeEditor changes the routes in the peer registry and in the kernel together.
type routeEditor struct {
	peers *peerSet
	// tun and vm may be nil.
	tun *netstack.TUN
	vm  *VM
	log *slog.Logger
	// withdraws is true if a kernel route exists only while failover wants it for the next hop.
	withdraws bool

	// mu serialises changes.
	mu sync.Mutex
}

// put installs the routes of a registered peer.
func (e *routeEditor) put(table *Peer) (all error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.peers.ByName(table.Name)
	for _, a := range table.Allowed {
		all = errors.Join(all, e.install(a.Prefix, p))
	}
	return all
}

// prune takes each candidate from the peers in keep that do not list it, and deletes the routes that
// are left without a peer.
func (e *routeEditor) prune(candidates []netip.Prefix, keep []Peer) (all error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	type claim struct {
		peer   string
		prefix netip.Prefix
	}
	kept, claimed := map[string]bool{}, map[claim]bool{}
	for i := range keep {
		kept[keep[i].Name] = true
		for _, a := range keep[i].Allowed {
			claimed[claim{keep[i].Name, a.Prefix}] = true
		}
	}
	for _, prefix := range candidates {
		route := e.peers.Route(prefix)
		if route == nil {
			continue
		}
		sources := slices.DeleteFunc(slices.Clone(route.Sources), func(p *peer) bool { return kept[p.name] && !claimed[claim{p.name, prefix}] })
		if len(sources) == 0 {
			all = errors.Join(all, e.uninstall(prefix))
		} else {
			all = errors.Join(all, e.assign(prefix, sources))
		}
	}
	return all
}

// add adds one route. Adding an existing route again restores whatever the kernel has lost.
func (e *routeEditor) add(r Route) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !r.Prefix.IsValid() || r.Prefix != r.Prefix.Masked() {
		return fmt.Errorf("%v is not a network prefix such as 10.2.0.0/24", r.Prefix)
	}
	p, err := e.peers.find(r.Peer)
	if err != nil {
		return err
	}
	switch old := e.peers.Route(r.Prefix); {
	case old == nil || old.NextHop == nil:
		for _, hub := range equivalents(p) {
			err = cmp.Or(err, e.install(r.Prefix, hub))
		}
		if err == nil {
			e.log.Info("route added", "prefix", r.Prefix, "peer", p.name)
		}
	case !old.Allows(p):
		err = fmt.Errorf("%v is already routed to peer %q", r.Prefix, old.NextHop.name)
	case e.tun != nil:
		_, err = e.tun.Restore()
	}
	return err
}

func (e *routeEditor) remove(r Route) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	old := e.peers.Route(r.Prefix)
	if old == nil || r.Peer != "" && !old.Allows(e.peers.ByName(r.Peer)) {
		return fmt.Errorf("%v is not routed to peer %q", r.Prefix, r.Peer)
	}
	if err := e.uninstall(old.Prefix); err != nil {
		return err
	}
	e.log.Info("route removed", "prefix", old.Prefix, "peer", nextHopName(old))
	return nil
}

// install assigns a prefix to p, and takes it from any peer outside its group. The caller holds mu.
func (e *routeEditor) install(prefix netip.Prefix, p *peer) error {
	old := e.peers.Route(prefix)
	sources := slices.DeleteFunc(slices.Clone(equivalents(p)), func(hub *peer) bool { return hub != p && !old.Allows(hub) })
	if old.Allows(p) {
		return e.assign(prefix, sources)
	}
	if e.vm != nil {
		if err := config.CheckOutsideGuests(e.vm, prefix); err != nil {
			return err
		}
	}
	if old == nil && e.tun != nil {
		if err := e.tun.AddRoute(prefix); err != nil {
			return err
		}
	}
	err := e.assign(prefix, sources)
	if err != nil && e.peers.Route(prefix) == nil { // A reload has just removed the peer.
		return errors.Join(err, e.uninstall(prefix))
	}
	return err
}

// assign lets sources, which must not be empty, send from a prefix. The selected one among them
// becomes the next hop. The caller holds mu.
func (e *routeEditor) assign(prefix netip.Prefix, sources []*peer) error {
	next := sources[max(0, slices.IndexFunc(sources, func(p *peer) bool { return !p.failover.spare.Load() }))]
	if old := e.peers.Route(prefix); old == nil || old.NextHop != next || !slices.Equal(old.Sources, sources) {
		if err := e.peers.SetRoute(peerRoute{Prefix: prefix, NextHop: next, Sources: sources}); err != nil {
			return err
		}
	}
	if e.tun == nil || !e.withdraws {
		return nil
	}
	return e.tun.SetInstalled(prefix, next.failover.tunnelled.Load())
}

// refresh applies the decisions of failover to the routes of p.
func (e *routeEditor) refresh(p *peer) (all error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, prefix := range e.peers.Allowed(p) {
		if route := e.peers.Route(prefix); route.Allows(p) { // The tunnel removes peers without mu.
			all = errors.Join(all, e.assign(prefix, route.Sources))
		}
	}
	return all
}

// uninstall deletes a route. The caller holds mu.
func (e *routeEditor) uninstall(prefix netip.Prefix) error {
	if e.tun != nil {
		if err := e.tun.DelRoute(prefix); err != nil {
			return err
		}
	}
	e.peers.DeleteRoute(prefix)
	return nil
}

func nextHopName(r *peerRoute) string {
	if r.NextHop == nil {
		return ""
	}
	return r.NextHop.name
}

func (e *routeEditor) list() []Route {
	routes := []Route{}
	for r := range e.peers.Routes {
		routes = append(routes, Route{Prefix: r.Prefix, Peer: nextHopName(r)})
	}
	return routes
}

// inspect is like list, but also reports where the kernel disagrees.
func (e *routeEditor) inspect() []Route {
	_, faults := e.kernelFaults()
	routes := e.list()
	for i := range routes {
		routes[i].Fault = faults[routes[i].Prefix]
	}
	return routes
}

// faults lists the problems of the TUN interface, followed by those of its routes.
func (e *routeEditor) faults() []string {
	general, byRoute := e.kernelFaults()
	return append(general, slices.Sorted(maps.Values(byRoute))...)
}

func (e *routeEditor) kernelFaults() (general []string, byRoute map[netip.Prefix]string) {
	if e.tun == nil {
		return nil, nil
	}
	all, err := e.tun.Faults()
	if err != nil {
		general = append(general, err.Error())
	}
	byRoute = map[netip.Prefix]string{}
	for _, f := range all {
		switch {
		case !f.Route.IsValid():
			general = append(general, f.What)
		case byRoute[f.Route] == "":
			byRoute[f.Route] = f.What
		default:
			byRoute[f.Route] += "; " + f.What
		}
	}
	return general, byRoute
}
