package restart

import (
	"context"
	"slices"
	"sync"
	"time"

	"sheaf/engine/lane"
	"sheaf/engine/routing/peers"
	"sheaf/netstack"
)

// resetTimeout limits each wait for the resets that cross the tunnel.
const resetTimeout = 2 * time.Second

// resetOthers resets the stacks' connections that are not kept, and waits until the resets have crossed the tunnel.
// After a stop, a peer resets such hosts itself. A restart does not make it do so, and an idle host would wait for ever.
func (d *Departure) resetOthers() {
	stacks := d.stacks()
	concerned := make(map[*peers.Peer]bool)
	for _, s := range stacks {
		for _, addrs := range s.Others(d.kept) {
			if route := d.Router.Locate(addrs[1].Addr()).Route; route != nil {
				for _, p := range route.Sources {
					concerned[p] = true
				}
			}
		}
		s.ResetOthers(d.kept)
	}
	if len(concerned) == 0 {
		return
	}

	poll(resetTimeout, func() bool { return !slices.ContainsFunc(stacks, (*netstack.Stack).HasQueued) })
	var flushes sync.WaitGroup
	for p := range concerned {
		for _, l := range p.Lanes {
			flushes.Go(func() { awaitDelivery(l) })
		}
	}
	flushes.Wait()
}

// awaitDelivery waits until the peer has the packets that are queued in a lane, unless the lane is down.
func awaitDelivery(l *lane.Lane) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*resetTimeout)
	defer cancel()
	if _, err := l.Ping(ctx); err != nil {
		return
	}

	// An echo overtakes the packets that wait for their frame, but not a frame that has been written.
	poll(resetTimeout, func() bool { return l.Queue.Bytes() == 0 })
	_, _ = l.Ping(ctx) // Without an answer, the host gets its reset when it next sends.
}
