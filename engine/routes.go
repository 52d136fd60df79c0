package engine

import (
	"fmt"
	"net/netip"
	"strings"

	"sheaf/engine/internal/config"
)

// AddRoute routes a prefix to a peer, which may then also send from it.
func (g *Gateway) AddRoute(r Route) error {
	g.routes.Lock()
	defer g.routes.Unlock()
	if !r.Prefix.IsValid() || r.Prefix != r.Prefix.Masked() {
		return fmt.Errorf("%v is no prefix like 10.2.0.0/24", r.Prefix)
	}
	var names []string
	for _, p := range g.sortedPeers() {
		if names = append(names, p.name); p.name != r.Peer {
			continue
		}
		switch h, ok := g.router.table.Load().Get(r.Prefix); {
		case !ok:
			if err := g.putRoute(r.Prefix, p); err != nil {
				return err
			}
			g.log.Info("route added", "prefix", r.Prefix, "peer", p.name)
			return nil
		case h.peer != p:
			return fmt.Errorf("%v already lies behind peer %q", r.Prefix, h.peer.name)
		}
		return g.restore()
	}
	return fmt.Errorf("no peer %q; there are %s", r.Peer, strings.Join(names, ", "))
}

// putRoute routes a prefix to a peer, whoever had it. routes is held.
func (g *Gateway) putRoute(prefix netip.Prefix, p *peer) error {
	if g.guests != nil {
		if err := config.CheckOutsideGuests(g.guests.vm, prefix); err != nil {
			return err
		}
	}
	table := g.router.table.Load()
	if _, had := table.Get(prefix); !had && g.device != nil {
		if err := g.device.AddRoute(prefix); err != nil {
			return err
		}
	}
	g.router.table.Store(table.InsertPersist(prefix, holder{remote, prefix.Bits(), p}))
	return nil
}

// DelRoute ends the route of a prefix.
func (g *Gateway) DelRoute(r Route) error {
	g.routes.Lock()
	defer g.routes.Unlock()
	h, ok := g.router.table.Load().Get(r.Prefix)
	if !ok || r.Peer != "" && r.Peer != h.peer.name {
		return fmt.Errorf("%v is not routed to peer %q", r.Prefix, r.Peer)
	}
	if err := g.dropRoute(r.Prefix); err != nil {
		return err
	}
	g.log.Info("route removed", "prefix", r.Prefix, "peer", h.peer.name)
	return nil
}

// dropRoute ends a route that there is. routes is held.
func (g *Gateway) dropRoute(prefix netip.Prefix) error {
	if g.device != nil {
		if err := g.device.DelRoute(prefix); err != nil {
			return err
		}
	}
	g.router.table.Store(g.router.table.Load().DeletePersist(prefix))
	return nil
}

// Routes returns the routes in the order of their prefixes.
func (g *Gateway) Routes() []Route {
	routes := []Route{}
	for prefix, h := range g.router.table.Load().AllSorted() {
		routes = append(routes, Route{Prefix: prefix, Peer: h.peer.name})
	}
	return routes
}
