package engine

import (
	"context"
	"sync"
	"time"

	"sheaf/engine/bill"
	"sheaf/engine/internal/billing"
	"sheaf/tunnel"
)

// saved counts, and returns the day and the month so far.
func (g *Gateway) saved() bill.Savings {
	g.roster.Lock()
	plain := g.formerPlain
	for _, p := range g.peers {
		plain += p.plain()
	}
	g.roster.Unlock()
	return g.account.Savings(time.Now(), plain)
}

// plain returns the bytes of the IP packets to and from a peer.
func (p *peer) plain() (n uint64) {
	for _, l := range p.lanes {
		n += l.PacketBytes()
	}
	return n
}

// keepCounts looks at what has to be counted whether anybody asks or not, until ctx ends.
func (g *Gateway) keepCounts(ctx context.Context) {
	for tick := time.Tick(billing.Interval); ; {
		g.saved()
		g.account.Update()
		for _, p := range g.sortedPeers() {
			g.heard(p, p.tunnel.Status(), p.tunnel.Usage())
		}
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
	}
}

// A hearing is when a peer's carrier last brought anything, keepalives too, as looks at its
// counter tell.
type hearing struct {
	mu           sync.Mutex
	packets      uint64
	looked, last time.Time
}

// heard returns when a peer was last heard, or zero: exactly if that was a frame, and else
// early by billing.Interval at most.
func (g *Gateway) heard(p *peer, t tunnel.PeerStatus, u tunnel.Usage) time.Time {
	h := &p.hearing
	h.mu.Lock()
	defer h.mu.Unlock()
	note := func(at time.Time) {
		if at.After(h.last) {
			h.last = at
		}
	}
	packets := u[tunnel.Received].Packets
	if t.Connected && packets > h.packets { // what refuses a call is not the peer
		note(t.Since)
		note(h.looked)
	}
	h.packets, h.looked = max(h.packets, packets), time.Now()
	for _, l := range p.lanes {
		if at := l.LastHeard(); at != 0 {
			note(g.since.Add(time.Duration(at)))
		}
	}
	return h.last
}
