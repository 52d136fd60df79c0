package routes

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"sheaf/engine/config"
	"sheaf/engine/fleet/refusal"
	"sheaf/engine/routing/peers"
	"sheaf/engine/status"
	"sheaf/netstack/tun"
)

// Editor changes the routes in the peer registry and in the kernel together.
type Editor struct {
	peers *peers.Set
	// tun, guard and vm may be nil.
	guard *refusal.Guard
	tun   *tun.Interface
	vm    *config.VM
	log   *slog.Logger
	// withdraws is true if a kernel route exists only while failover wants it for the next hop.
	withdraws bool

	// mu serialises changes.
	mu sync.Mutex
}

// NewEditor returns an editor for the routes of a set of peers. The tun and guard arguments may be nil.
func NewEditor(cfg *config.Config, set *peers.Set, tun *tun.Interface, guard *refusal.Guard, log *slog.Logger) *Editor {
	return &Editor{peers: set, tun: tun, guard: guard, vm: cfg.VM, log: log, withdraws: cfg.TUN.WithdrawsRoutes()}
}

// Put installs the routes of a registered peer.
func (e *Editor) Put(table *config.Peer) (all error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.peers.ByName(table.Name)
	for _, a := range table.Allowed {
		all = errors.Join(all, e.install(a.Prefix, p))
	}
	return all
}

// Prune takes each candidate from the peers in keep that do not list it, and deletes the routes that
// are left without a peer.
func (e *Editor) Prune(candidates []netip.Prefix, keep []config.Peer) (all error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	type claim struct {
		peer   string
		prefix netip.Prefix
	}
	kept := map[string]bool{}
	claimed := map[claim]bool{}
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
		sources := slices.DeleteFunc(slices.Clone(route.Sources), func(p *peers.Peer) bool {
			return kept[p.Name] && !claimed[claim{p.Name, prefix}]
		})
		if len(sources) == 0 {
			all = errors.Join(all, e.uninstall(prefix))
		} else {
			all = errors.Join(all, e.assign(prefix, sources))
		}
	}
	return all
}

// Add adds one route. Adding an existing route again restores whatever the kernel has lost.
func (e *Editor) Add(r status.Route) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !r.Prefix.IsValid() || r.Prefix != r.Prefix.Masked() {
		return fmt.Errorf("%v is not a network prefix such as 10.2.0.0/24", r.Prefix)
	}
	p, err := e.peers.Find(r.Peer)
	if err != nil {
		return err
	}
	switch old := e.peers.Route(r.Prefix); {
	case old == nil || old.NextHop == nil:
		for _, hub := range p.Equivalents() {
			err = cmp.Or(err, e.install(r.Prefix, hub))
		}
		if err == nil {
			e.log.Info("route added", "prefix", r.Prefix, "peer", p.Name)
		}
	case !old.Allows(p):
		err = fmt.Errorf("%v is already routed to peer %q", r.Prefix, old.NextHop.Name)
	case e.tun != nil:
		_, err = e.tun.Restore()
	}
	return err
}

// Remove deletes one route. An empty r.Peer matches any peer.
func (e *Editor) Remove(r status.Route) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	old := e.peers.Route(r.Prefix)
	if old == nil || (r.Peer != "" && !old.Allows(e.peers.ByName(r.Peer))) {
		return fmt.Errorf("%v is not routed to peer %q", r.Prefix, r.Peer)
	}
	if err := e.uninstall(old.Prefix); err != nil {
		return err
	}
	e.log.Info("route removed", "prefix", old.Prefix, "peer", nextHopName(old))
	return nil
}

// install assigns a prefix to p, and takes it from any peer outside its group. The caller holds mu.
func (e *Editor) install(prefix netip.Prefix, p *peers.Peer) error {
	old := e.peers.Route(prefix)
	sources := slices.DeleteFunc(slices.Clone(p.Equivalents()), func(hub *peers.Peer) bool {
		return hub != p && !old.Allows(hub)
	})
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
	e.guard.Add(prefix, p.Name)
	err := e.assign(prefix, sources)
	if err != nil && e.peers.Route(prefix) == nil { // A reload has just removed the peer.
		return errors.Join(err, e.uninstall(prefix))
	}
	return err
}

// assign lets sources, which must not be empty, send from a prefix. The selected one among them
// becomes the next hop. The caller holds mu.
func (e *Editor) assign(prefix netip.Prefix, sources []*peers.Peer) error {
	next := sources[max(0, slices.IndexFunc(sources, func(p *peers.Peer) bool { return !p.Role.Spare.Load() }))]
	if old := e.peers.Route(prefix); old == nil || old.NextHop != next || !slices.Equal(old.Sources, sources) {
		if err := e.peers.SetRoute(peers.Route{Prefix: prefix, NextHop: next, Sources: sources}); err != nil {
			return err
		}
	}
	if e.tun == nil || !e.withdraws {
		return nil
	}
	return e.tun.SetInstalled(prefix, next.Role.Tunnelled.Load())
}

// Refresh applies the decisions of failover to the routes of p.
func (e *Editor) Refresh(p *peers.Peer) (all error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, prefix := range e.peers.Allowed(p) {
		if route := e.peers.Route(prefix); route.Allows(p) { // The tunnel removes peers without mu.
			all = errors.Join(all, e.assign(prefix, route.Sources))
		}
	}
	return all
}

// uninstall deletes a route, and lets the guard refuse its prefix. The caller holds mu.
func (e *Editor) uninstall(prefix netip.Prefix) error {
	e.guard.Remove(prefix)
	if e.tun != nil {
		if err := e.tun.DelRoute(prefix); err != nil {
			return err
		}
	}
	e.peers.DeleteRoute(prefix)
	return nil
}

func nextHopName(r *peers.Route) string {
	if r.NextHop == nil {
		return ""
	}
	return r.NextHop.Name
}

// List returns the routes, sorted by prefix.
func (e *Editor) List() []status.Route {
	routes := []status.Route{}
	for r := range e.peers.Routes {
		routes = append(routes, status.Route{Prefix: r.Prefix, Peer: nextHopName(r)})
	}
	return routes
}

// Inspect is like List, but also reports where the kernel disagrees.
func (e *Editor) Inspect() []status.Route {
	_, faults := e.kernelFaults()
	routes := e.List()
	for i := range routes {
		routes[i].Fault = faults[routes[i].Prefix]
	}
	return routes
}

// Faults lists the problems of the TUN interface, followed by those of its routes.
func (e *Editor) Faults() []string {
	general, byRoute := e.kernelFaults()
	return append(general, slices.Sorted(maps.Values(byRoute))...)
}

func (e *Editor) kernelFaults() (general []string, byRoute map[netip.Prefix]string) {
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
