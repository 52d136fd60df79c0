package engine

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"sheaf/engine/internal/config"
	"sheaf/engine/internal/lane"
	"sheaf/engine/internal/limit"
	"sheaf/tunnel"
)

// A peer is another gateway.
type peer struct {
	name     string
	tunnel   *tunnel.Peer
	lanes    [tunnel.NumClasses]*lane.Lane
	mismatch lane.Mismatch // of the two ends, if any
	reach    atomic.Pointer[reach]
	asked    asked
	meter    limit.Meter
	budget   *limit.Budget
	refused  refusals
	devices  devices
	hearing  hearing
	symptoms symptoms
	failover failover
	stop     context.CancelFunc // ends its lanes; nil before they run
}

// bound holds a peer to the reach and the rate of its [[peer]]; all is the rate of all peers.
func (p *peer) bound(pc *Peer, all Rate) error {
	r, err := parseReach(pc.Reach)
	if err != nil {
		return err
	}
	p.reach.Store(r)
	rate := config.PeerRate(&Config{Rate: all}, pc)
	p.meter.SetRate(limit.Rate{Packets: rate.Packets, Bytes: rate.Bytes, CPU: rate.Processor, Burst: rate.Burst.Duration})
	return nil
}

// putPeer returns the peer of a [[peer]], with the bounds that it has now. One that is new
// gets lanes, which run if the gateway does.
func (g *Gateway) putPeer(pc *Peer, all *Config) (*peer, error) {
	g.roster.Lock()
	defer g.roster.Unlock()
	memory := cmp.Or(pc.Memory, all.Memory.Peer)
	if p := g.peers[pc.Name]; p != nil {
		p.budget.SetSize(memory)
		return p, p.bound(pc, all.Rate)
	}
	cfg, err := config.Lane(g.cfg, g.registry)
	if err != nil {
		return nil, err
	}
	p := &peer{name: pc.Name, tunnel: g.tunnel.Peer(pc.Name), budget: g.ledger.NewBudget()}
	p.budget.SetSize(memory)
	if err := p.bound(pc, all.Rate); err != nil {
		return nil, err
	}
	for i := range p.lanes {
		p.lanes[i] = g.newLane(p, tunnel.Class(i), cfg)
	}
	g.peers[p.name] = p
	if g.running != nil {
		g.log.Info("peer added", "peer", p.name)
		g.runPeer(p)
	}
	return p, nil
}

// removePeer ends a peer's lanes, and forgets it.
func (g *Gateway) removePeer(p *peer) {
	g.roster.Lock()
	defer g.roster.Unlock()
	delete(g.peers, p.name)
	g.formerPlain += p.plain()
	if p.stop != nil {
		p.stop()
	}
	g.log.Info("peer removed", "peer", p.name)
}

// runLanes has the lanes of all peers run, also of those to come, until ctx ends.
func (g *Gateway) runLanes(ctx context.Context) {
	g.roster.Lock()
	defer g.roster.Unlock()
	g.running = ctx
	for _, p := range g.peers {
		g.runPeer(p)
	}
}

// runPeer starts a peer's lanes. roster is held.
func (g *Gateway) runPeer(p *peer) {
	var ctx context.Context
	ctx, p.stop = context.WithCancel(g.running)
	for _, l := range p.lanes {
		g.lanes.Go(func() { l.Run(ctx) })
	}
}

// lastFrame is how long a gateway that ends waits for lanes in the middle of a frame. They
// have nowhere to hand it out, and end behind it.
const lastFrame = 500 * time.Millisecond

// awaitLanes waits for the lanes to end, for lastFrame at most.
func (g *Gateway) awaitLanes() {
	g.roster.Lock()
	g.running = nil
	g.roster.Unlock()
	ended := make(chan struct{})
	go func() {
		g.lanes.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(lastFrame):
	}
}

// sortedPeers returns the peers in the order of their names.
func (g *Gateway) sortedPeers() []*peer {
	g.roster.Lock()
	defer g.roster.Unlock()
	return slices.SortedFunc(maps.Values(g.peers), func(a, b *peer) int { return strings.Compare(a.name, b.name) })
}
