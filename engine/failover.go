package engine

import (
	"context"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"sheaf/netstack"
)

// failoverInterval is how often the peers are polled when fallback is "plain". It equals Linux's
// shortest retransmission timeout (TCP_RTO_MIN), so hosts would gain little from a shorter one.
const failoverInterval = 200 * time.Millisecond

// failover decides whether a peer's packets use the tunnel or the host's other routes. Initially
// they use the other routes.
type failover struct {
	tunnelled atomic.Bool
	// wasUp is the result of the previous poll.
	wasUp bool
}

// update records one poll and reports whether the decision changed. A peer must be down twice in a
// row, so that a quick change of epochs sends nothing unencrypted.
func (f *failover) update(up bool) (changed bool) {
	tunnelled := up || f.wasUp
	f.wasUp = up
	return f.tunnelled.Swap(tunnelled) != tunnelled
}

// followPeers keeps kernel routes only for the peers that are up, until ctx ends.
func followPeers(ctx context.Context, peers *peerSet, tun *netstack.TUN, log *slog.Logger) {
	tunnelled := func(prefix netip.Prefix) bool {
		r := peers.Route(prefix)
		return r != nil && r.NextHop != nil && r.NextHop.failover.tunnelled.Load()
	}
	for tick := time.Tick(failoverInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		for _, p := range peers.All() {
			switch fault := p.fault(); {
			case !p.failover.update(fault == nil):
			case fault == nil:
				log.Info("traffic now uses the tunnel", "peer", p.name)
			default:
				log.Warn("traffic now bypasses the tunnel, unencrypted", "peer", p.name, "why", fault)
			}
		}
		if err := tun.Select(tunnelled); err != nil {
			log.Error("cannot update routes for failover", "err", err)
		}
	}
}
