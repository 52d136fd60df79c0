package engine

import (
	"context"
	"net/netip"
	"sync/atomic"
	"time"
)

// failoverBeat is how often peers are looked at. It is the least time after which Linux
// sends a segment again (TCP_RTO_MIN), so that hosts would gain little by less.
const failoverBeat = 200 * time.Millisecond

// A failover says whether a peer's packets take the tunnel, where fallback is "plain".
// At first they do not.
type failover struct {
	tunnelled atomic.Bool
	wasUp     bool // at the last look
}

// look notes how the peer is, and reports whether its packets change their way. They leave
// the tunnel at the second look in vain, so that a quick change of epochs sends none in the clear.
func (f *failover) look(up bool) (changed bool) {
	tunnelled := up || f.wasUp
	f.wasUp = up
	return f.tunnelled.Swap(tunnelled) != tunnelled
}

// followPeers has the device's routes be those of the peers that are up, until ctx ends.
func (g *Gateway) followPeers(ctx context.Context) {
	beat := time.NewTicker(failoverBeat)
	defer beat.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-beat.C:
		}
		for _, p := range g.sortedPeers() {
			switch fault := p.fault(time.Since(g.since)); {
			case !p.failover.look(fault == nil):
			case fault == nil:
				g.log.Info("packets take the tunnel", "peer", p.name)
			default:
				g.log.Warn("packets take the host's other routes, in the clear", "peer", p.name, "why", fault)
			}
		}
		if err := g.device.Select(g.tunnelled); err != nil {
			g.log.Error("routes cannot follow their peers", "err", err)
		}
	}
}

// tunnelled tells whether a prefix lies behind a peer whose packets take the tunnel.
func (g *Gateway) tunnelled(prefix netip.Prefix) bool {
	h, ok := g.router.table.Load().Get(prefix)
	return ok && h.peer.failover.tunnelled.Load()
}
