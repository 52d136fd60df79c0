package relay

import (
	"time"

	"sheaf/internal/base/carryover"
)

const (
	// drainPoll is how often a drain looks at its connections.
	drainPoll = 20 * time.Millisecond
	// drainStallTimeout is how long it waits for hosts that take no bytes. Those are on this side of the slow link.
	drainStallTimeout = 5 * time.Second
)

// An Origin is the TCP connection below the tunnel side of a relay.
type Origin interface {
	// HasPeerEnded reports whether a FIN or a reset has arrived, even if bytes before that are still unread.
	HasPeerEnded() bool
}

// Drain waits until the hosts have the bytes of the connections whose tunnel side has ended, because [Group.Close]
// would discard those. It gives up at the deadline, or once the bytes have stalled.
func Drain(groups []*Group, deadline time.Time) {
	var relays []*Relay
	for _, g := range groups {
		relays = append(relays, g.Relays()...)
	}
	var before int64
	movedAt := time.Now()
	for len(relays) > 0 && time.Since(movedAt) < drainStallTimeout && time.Now().Before(deadline) {
		time.Sleep(drainPoll) // The first pause lets the stack process the FINs and resets that it has just been given.
		progress, isPending := drainProgress(relays)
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
func drainProgress(relays []*Relay) (progress int64, isPending bool) {
	for _, r := range relays {
		if origin := r.label.Origin; origin == nil || !origin.HasPeerEnded() {
			continue
		}
		toHost := r.toServer
		if r.label.Owner == carryover.Forwarder {
			toHost = r.toClient
		}
		isCopying := !toHost.hasEnded() // The backlog is final only if it is read after the direction's end.
		backlog := toHost.dst.backlog().Bytes
		progress += toHost.sent.Load() - int64(backlog)
		isPending = isPending || isCopying || backlog > 0
	}
	return progress, isPending
}
