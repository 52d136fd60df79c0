package relay

import "time"

const (
	// drainPoll is how often a drain looks at its connections.
	drainPoll = 20 * time.Millisecond
	// drainStallTimeout is how long it waits for hosts that take no bytes. Those are on this side of the slow link.
	drainStallTimeout = 5 * time.Second
)

// An Origin is the TCP connection below the tunnel side of a pair.
type Origin interface {
	// HasPeerEnded reports whether a FIN or a reset has arrived, even if bytes before that are still unread.
	HasPeerEnded() bool
}

// Drain waits until the hosts have the bytes of the connections whose tunnel side has ended, because [Group.Close]
// would discard those. It gives up at the deadline, or once the bytes have stalled.
func Drain(groups []*Group, deadline time.Time) {
	var pairs []*pair
	for _, g := range groups {
		pairs = append(pairs, g.all()...)
	}
	var before int64
	movedAt := time.Now()
	for len(pairs) > 0 && time.Since(movedAt) < drainStallTimeout && time.Now().Before(deadline) {
		time.Sleep(drainPoll) // The first pause lets the stack process the FINs and resets that it has just been given.
		progress, isPending := drainProgress(pairs)
		if !isPending {
			return
		}
		if progress != before {
			before = progress
			movedAt = time.Now()
		}
	}
}

// drainProgress returns a number that changes while the bytes of the ended connections move, and whether any remain.
func drainProgress(pairs []*pair) (progress int64, isPending bool) {
	for _, p := range pairs {
		if p.origin == nil || !p.origin.HasPeerEnded() {
			continue
		}
		isCopying := !p.toHost.hasEnded() // The backlog is final only if it is read after the direction's end.
		backlog := p.toHost.dst.backlog().Bytes
		progress += p.toHost.sent.Load() - int64(backlog)
		isPending = isPending || isCopying || backlog > 0
	}
	return progress, isPending
}
