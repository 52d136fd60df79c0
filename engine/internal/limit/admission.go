package limit

import (
	"time"

	"sheaf/engine/wire"
)

const (
	// transportBytes is what a connection costs outside the lanes' own accounts: QUIC or TLS state,
	// goroutine stacks and monitors.
	transportBytes = 140 << 10
	// reservedBytes is set aside for each admitted peer. It covers a site with a few short messages
	// a minute, so such sites cannot overrun the limit later. Busier ones are charged for what they hold.
	reservedBytes = 320 << 10
	// reservationTime is how long a peer without an epoch keeps its reservation.
	reservationTime = time.Minute

	// Each shrink divides a peer's tables by four. After maxShrinks they are those of a light site.
	maxShrinks = 3
	// minEntries is the number of flows and templates below which a table is not shrunk.
	minEntries = 64
)

// Admit reserves memory for a peer that wants to connect, and reports whether there is room. A peer
// that has a reservation or an epoch is always admitted, and so is the only one.
//
// Admission stops at 11/16 of the limit and shedding starts at 12/16, so a newcomer never costs a
// connected peer its state.
func (b *Budget) Admit() bool {
	l := b.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	if b.committed == 0 && l.limit > 0 && l.committed > 0 && l.committed+reservedBytes > admissible(l.limit) {
		return false
	}
	if !b.admitted {
		b.admitted = true
		l.admitted++
	}
	delete(l.idle, b)
	l.update(b)
	return true
}

// admissible returns the part of a memory limit that reservations may fill.
func admissible(limit int64) int64 { return limit / 16 * 11 }

// Crowded reports whether reservations fill nearly all that they may. Memory that is released then
// is free before a newcomer has to be refused.
func (l *Ledger) Crowded() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.limit > 0 && l.committed+reservedBytes > admissible(l.limit)/8*7
}

// Uncommitted returns the part of the limit that peers have neither used nor reserved. It is 0 without a limit.
func (l *Ledger) Uncommitted() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(l.limit-l.committed, 0)
}

// Expire releases the reservations of peers that have had no epoch for reservationTime. It must be
// called regularly, and visits only those peers.
func (l *Ledger) Expire(now time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for b, deadline := range l.idle {
		if deadline == 0 {
			l.idle[b] = now + reservationTime
		} else if now >= deadline {
			b.admitted = false
			l.admitted--
			l.update(b)
		}
	}
}

// shrunk returns the limits of a peer that has been shed the given number of times.
func shrunk(l wire.Limits, times int) wire.Limits {
	shrink := func(n, least uint32) uint32 { return max(n>>(2*times), min(n, least)) }
	l.Flows, l.Templates = shrink(l.Flows, minEntries), shrink(l.Templates, minEntries)
	l.Bodies, l.Model, l.History = shrink(l.Bodies, 4*wire.MinSize), shrink(l.Model, wire.MinSize), shrink(l.History, wire.MinSize)
	return l
}
