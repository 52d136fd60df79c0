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
func (b *Budget) Admit() bool {
	l := b.process
	l.mu.Lock()
	defer l.mu.Unlock()

	l.reclaim()
	if b.committed == 0 && !b.wasAdmitted && l.mayOverfill() {
		l.probation.refusesNewcomers = true
		l.refused++
		return false
	}
	if b.committed == 0 && l.isFull() {
		l.refused++
		return false
	}
	if !b.admitted {
		b.admitted = true
		b.wasAdmitted = true
		l.admitted++
	}
	delete(l.idle, b)
	l.update(b)
	return true
}

// isFull reports whether a further peer would be refused. The caller holds mu.
func (l *ProcessBudget) isFull() bool {
	return l.committed > 0 && !l.fitsPeer(l.limit, 0, l.untracked())
}

// fitsPeer reports whether there would be room for a further peer under the given limit, if the tables grew by
// some bytes and the rest of the process needed untracked bytes. The caller holds mu.
func (l *ProcessBudget) fitsPeer(limit, growth, untracked int64) bool {
	if limit == 0 {
		return true
	}
	if l.committed+growth+reservedBytes > admissible(limit) {
		return false
	}
	used := l.tracked() + growth
	if l.admitted >= minPeers {
		used += untracked
	}
	return used+reservedBytes <= admitLevel.of(limit)
}

// admissible returns the part of a memory limit that the peers alone may fill. Shedding starts at 12/16,
// so a newcomer never costs a light peer its state.
func admissible(limit int64) int64 { return limit / 16 * 11 }

// Crowded reports whether reservations fill nearly all that they may. Memory that is released then
// is free before a newcomer has to be refused.
func (l *ProcessBudget) Crowded() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.fitsPeer(l.limit-l.limit/8, 0, l.untracked())
}

// Expire releases the reservations of peers that have had no epoch for reservationTime. It also frees or
// restores the tables whose time has come. It must be called regularly.
func (l *ProcessBudget) Expire(now time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.now = now
	for b, deadline := range l.idle {
		if deadline == 0 {
			l.idle[b] = now + reservationTime
		} else if now >= deadline {
			b.admitted = false
			l.admitted--
			l.update(b)
		}
	}

	l.reviewProbation()
	l.incurable = noShortage // An exemption may have ended.
	l.reclaim()
	l.restore()
}

// shrunk returns the limits of a peer that has been shed the given number of times.
func shrunk(l wire.Limits, times int) wire.Limits {
	shrink := func(n, least uint32) uint32 { return max(n>>(2*times), min(n, least)) }
	l.Flows = shrink(l.Flows, minEntries)
	l.Templates = shrink(l.Templates, minEntries)
	l.Bodies = shrink(l.Bodies, 4*wire.MinSize)
	l.Model = shrink(l.Model, wire.MinSize)
	l.History = shrink(l.History, wire.MinSize)
	return l
}
