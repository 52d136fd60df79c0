package engine

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/restart"
	"sheaf/engine/routing/peers"
	"sheaf/engine/split"
	"sheaf/internal/base/carryover"
	"sheaf/internal/base/lifecycle"
	"sheaf/netstack"
)

// saveTimeout limits the steps of a restart whose time grows with the connections.
const saveTimeout = 30 * time.Second

// restartParts returns the parts whose connections a restart carries over.
func (g *Gateway) restartParts() *restart.Gateway {
	parts := &restart.Gateway{
		Peers:    g.path.peers,
		Router:   g.router,
		Hosts:    g.termination.hosts,
		Adoption: g.adoption,
		Local:    g.path.local.relayStack(),
		Network:  g.network.local,
		TLS:      g.termination.tlsServers,
		Keys:     g.live.decryption.keys,
		Permits:  g.path.inbound.permitsConnection,
		Log:      g.log,
	}
	if g.site != nil {
		parts.Site = &restart.Site{Packets: g.site.steering.Packets, Resume: g.site.steering.ResumeRelay}
	}
	return parts
}

// unpack returns the state that the previous process has left, or nil if the gateway starts as after a crash.
func unpack(previous *carryover.Handover, log *slog.Logger) *carryover.State {
	if previous == nil {
		return nil
	}

	var state *carryover.State
	err := errors.New("the slim build cannot read the state")
	if netstack.HasStack {
		state, err = carryover.Unpack(previous, time.Now())
	}
	if err != nil {
		log.Warn("cannot continue the connections of the previous process, so they end as after a crash", "err", err)
		previous.Close()
	}
	return state
}

// resume continues the connections of the previous process, if there was one. It must precede the first packet.
func (g *Gateway) resume() {
	state := g.previous
	if !netstack.HasStack || state == nil {
		return
	}
	g.previous = nil
	defer g.handover.Close()

	if g.site != nil {
		g.site.steering.Restore(state.Site, time.Since(state.SavedAt))
	}
	restart.Resume(g.restartParts(), state)
}

// restartOf returns nil unless a context has ended because the gateway's next process follows at once.
func restartOf(ctx context.Context) *carryover.Restart {
	next, _ := errors.AsType[*carryover.Restart](context.Cause(ctx))
	return next
}

// canSave reports whether a restart may save the connections. Otherwise it delivers and closes them, as a stop does.
func (g *Gateway) canSave() bool {
	if !netstack.HasStack {
		return false
	}

	var why string
	switch {
	case slices.ContainsFunc(g.path.peers.All(), g.isReplicatedHub):
		why = "the hub has replicas, and the next process may reach another one"
	case !g.restartParts().HasRoom(g.Memory()):
		why = "the gateway lacks the memory to save their backlog"
	default:
		return true
	}
	g.log.Warn("this restart ends the connections that the gateway relays", "why", why)
	return false
}

// isReplicatedHub reports whether this gateway dials a peer that has replicas. A peer that only connects to it
// has no say in its restart.
func (g *Gateway) isReplicatedHub(p *peers.Peer) bool {
	table := g.live.roster.Settings(p)
	return table != nil && table.Endpoint != "" && p.Settings.PeerHasReplicas()
}

// leave passes the connections on to the next process, in place of a drain. It closes the tunnel and the main port.
func (g *Gateway) leave(stop *lifecycle.Shutdown, next *carryover.Restart, drainEnd time.Time) {
	t := g.termination
	t.split.Stop()

	// A site that has another hub goes there, so its connections are delivered and closed as at any stop.
	moving := slices.DeleteFunc(g.path.peers.All(), func(p *peers.Peer) bool { return !g.hasOtherHub(p) })
	isMoving := make(map[*peers.Peer]bool)
	for _, p := range moving {
		isMoving[p] = true
	}

	var d *restart.Departure
	stop.Step("waiting for the handshakes", func() {
		d = restart.Depart(g.restartParts(), func(client netip.Addr) bool {
			return client.IsValid() && isMoving[g.router.SoleSource(client)]
		})
	})

	if stop.Err != nil { // The parts may be stuck, so nothing that they save could be trusted.
		return
	}

	stop.StepWithin("delivering the waiting messages", split.MaxDrain+lifecycle.StepTimeout, func() {
		t.drain(drainEnd, g.hasOtherHub, func(p *peers.Peer) {
			if isMoving[p] {
				p.Split.Drain()
			} else {
				d.Settle(p)
			}
		})
	})
	stop.StepWithin("delivering the relayed messages", split.MaxDrain+lifecycle.StepTimeout,
		func() { t.drainRelays(drainEnd) })
	if stop.Err != nil {
		return
	}

	stop.StepWithin("saving the connections", saveTimeout, func() {
		d.Freeze()
		defer d.Release()
		t.disconnect(moving, drainEnd)
		g.handOver(d, next)
	})
}

// handOver takes the steps of a restart that follow the freezing of the relays.
func (g *Gateway) handOver(d *restart.Departure, next *carryover.Restart) {
	g.routing.failover.HoldRoutes(func(p *peers.Peer) bool { return p.Role.Tunnelled.Load() && p.Tunnel.Status().Connected })
	g.path.tunnel.SetRestarting()
	_ = g.path.Close() // Gateway.Close reports the error.
	d.Silence()

	state := &carryover.State{Hubs: g.routing.failover.Selected()}
	if g.path.factory.connectionsEndHere() {
		state.Instance = g.path.factory.instance
	}
	if g.site != nil {
		state.Site = g.site.steering.Save() // The stop now leaves the host's rules and the connections alone.
	}
	file, err := g.path.local.detach()
	if err != nil {
		g.log.Warn("cannot keep the TUN interface for the next process", "err", err)
	} else if file != nil {
		state.TUN = &carryover.Descriptor{File: file}
	}
	d.Save(state)

	handover, err := carryover.Pack(state, time.Now())
	if err == nil {
		err = next.Leave(handover)
	}
	if err != nil {
		g.log.Error("cannot leave the connections to the next process, so they end as after a crash", "err", err)
		return
	}
	g.log.Info("left the connections to the next process", "connections", len(state.Relays))
}
