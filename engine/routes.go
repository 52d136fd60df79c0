package engine

import (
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

// prune deletes the routes among candidates that no peer in keep lists.
func (e *routeEditor) prune(candidates []netip.Prefix, keep []Peer) (all error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	wanted := map[netip.Prefix]bool{}
	for i := range keep {
		for _, a := range keep[i].Allowed {
			wanted[a.Prefix] = true
		}
	}
	for _, prefix := range candidates {
		if !wanted[prefix] && e.peers.Route(prefix) != nil {
			all = errors.Join(all, e.uninstall(prefix))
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
		if err = e.install(r.Prefix, p); err == nil {
			e.log.Info("route added", "prefix", r.Prefix, "peer", p.name)
		}
	case old.NextHop != p:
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
	if old == nil || r.Peer != "" && r.Peer != nextHopName(old) {
		return fmt.Errorf("%v is not routed to peer %q", r.Prefix, r.Peer)
	}
	if err := e.uninstall(old.Prefix); err != nil {
		return err
	}
	e.log.Info("route removed", "prefix", old.Prefix, "peer", nextHopName(old))
	return nil
}

// install makes p the next hop and the only permitted source of a prefix. The caller holds mu.
func (e *routeEditor) install(prefix netip.Prefix, p *peer) error {
	old := e.peers.Route(prefix)
	if old != nil && old.NextHop == p {
		return nil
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
	err := e.peers.SetRoute(peerRoute{Prefix: prefix, NextHop: p, Sources: []*peer{p}})
	if err != nil && old == nil { // A reload has just removed the peer.
		return errors.Join(err, e.uninstall(prefix))
	}
	return err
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
