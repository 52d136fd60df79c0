package engine

import (
	"time"

	"sheaf/tunnel"
)

// fullRetry is how long a site leaves a hub alone that has no memory for it.
const fullRetry = time.Minute

// reserveMemory returns a deferral if there is no memory for a peer that wants to connect.
func (g *Gateway) reserveMemory(link *tunnel.Peer) *tunnel.Deferral {
	if p := g.peers.ByName(link.Name()); p == nil || p.Budget.Admit() { // The tunnel refuses a removed peer.
		return nil
	}
	g.log.Warn("refusing further peers: the memory limit is reached; raise memory.process or add a hub", "limit", g.Memory().Limit)
	return &tunnel.Deferral{Reason: tunnel.ReasonFull, RetryAfter: fullRetry}
}

// reclaimMemory releases the reservations and queue buffers that are no longer used.
func (g *Gateway) reclaimMemory() {
	g.memory.Expire(g.clock.Now())
	for _, p := range g.peers.Active() {
		for _, l := range p.Lanes {
			l.Queue.Trim()
		}
	}
}
