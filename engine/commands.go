package engine

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"sheaf/engine/config"
	"sheaf/engine/fleet/replica"
	"sheaf/engine/routing/trial"
	"sheaf/engine/status"
)

// This file has the methods with which a program or the control socket tests and changes a running gateway.

// Ping measures the round-trip time of each lane to the named peer. It returns an error only if
// there is no such peer. Lanes that do not reply are reported in the result.
func (g *Gateway) Ping(ctx context.Context, name string) (status.Ping, error) {
	p, err := g.path.peers.Find(name)
	if err != nil {
		return status.Ping{}, err
	}
	return p.Ping(ctx), nil
}

// Try tests the path to a TCP server with a connection that carries no data. A server in a peer's
// subnets is dialed through the tunnel. A server at this end is dialed directly, and is checked
// against the reach setting of each peer. A port of CoAP or MQTT-SN also gets that protocol's ping over UDP.
func (g *Gateway) Try(ctx context.Context, server netip.AddrPort) status.Trial {
	return trial.Run(ctx, g.trialParts(), server)
}

func (g *Gateway) trialParts() trial.Gateway {
	local := g.path.local
	return trial.Gateway{
		Config:   g.cfg,
		Router:   g.router,
		Peers:    g.path.peers,
		Prober:   &local.prober,
		Hosts:    g.termination.hosts,
		Adopted:  g.path.steering.HubFor,
		Stack:    local.stack,
		HasTUN:   local.tun != nil,
		Bindings: *g.live.bindings.Load(),
		Network:  g.network.local,
	}
}

// SetDraining starts or ends a drain. A draining hub disconnects and refuses all peers without an
// endpoint, so that they move to their other hubs. A drain outlasts a reload, but not the process.
func (g *Gateway) SetDraining(draining bool) error {
	if g.cfg.Listen == "" {
		return errors.New("this gateway does not listen, so it has no sites to drain: run the command on the hub")
	}
	g.hub.drainer.SetDraining(draining)
	return nil
}

// AddPeer writes a peer's file to the peer directory and applies it. Adding an identical peer again
// does nothing. If the file exists with other settings, the error matches [io/fs.ErrExist]. After
// any error, the directory and the peers are as they were.
func (g *Gateway) AddPeer(p Peer) error {
	lock, err := replica.LockHub(context.Background(), g.cfg)
	if err != nil {
		return err
	}
	defer lock.Release()

	if replica.DirOf(g.cfg).MayBeShared() {
		g.routing.roster.Poll()
	}
	return g.routing.roster.AddPeer(p)
}

// Routes returns the routes, sorted by prefix.
func (g *Gateway) Routes() []status.Route { return g.routing.editor.List() }

// AddRoute routes a prefix to a peer and allows the peer to send from it, until the next reload.
func (g *Gateway) AddRoute(r status.Route) error {
	return g.routing.changeRoute(r, g.routing.editor.Add)
}

// DelRoute removes a route until the next reload. An empty r.Peer matches any peer.
// The prefix may then be among the [Gateway.RefusedSubnets].
func (g *Gateway) DelRoute(r status.Route) error {
	return g.routing.changeRoute(r, g.routing.editor.Remove)
}

// RefusedSubnets returns the subnets that were removed within the last day, the enrolment pool and
// the invitations' map ranges, sorted by prefix. The list is empty unless the gateway has a TUN
// interface whose fallback is "refuse".
func (g *Gateway) RefusedSubnets() []RefusedSubnet { return g.routing.guard.List() }

// ReleaseSubnet lets the packets for a refused subnet follow the host's other routes, unencrypted.
func (g *Gateway) ReleaseSubnet(p netip.Prefix) error { return g.routing.guard.Release(p) }

var errNoGuests = fmt.Errorf("%w: the gateway's configuration has no [vm] table", ErrPort)

// Ports returns the status of the VM ports.
func (g *Gateway) Ports() ([]status.Port, error) {
	if !g.path.local.hasGuests() {
		return nil, errNoGuests
	}
	return g.path.local.guests.Status().Ports, nil
}

// AddPort adds a VM port until the next reload. Adding an identical port again does nothing.
func (g *Gateway) AddPort(p config.VMPort) error {
	if !g.path.local.hasGuests() {
		return errNoGuests
	}
	return g.path.local.guests.AddPort(p)
}

// DelPort removes a VM port. A configured port returns at the next reload, or when its file changes.
func (g *Gateway) DelPort(name string) error {
	if !g.path.local.hasGuests() {
		return errNoGuests
	}
	return g.path.local.guests.DelPort(name)
}
