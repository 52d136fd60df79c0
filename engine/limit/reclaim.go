package limit

import (
	"cmp"
	"math/bits"
	"time"
)

// A peer's tables only grow during an epoch, but they are a cache. A hub therefore manages them in three steps:
//
//  1. Before it would refuse a peer or a connection, it ends the epochs of a heavy peer, which frees the tables.
//  2. If it must soon do that again to the same peer, that peer gets smaller tables.
//  3. Once there is room, it ends the epochs with smaller tables, and the next ones have the full size.

const (
	// lightBytes is what a peer may hold however short memory is. A peer that holds more is heavy.
	lightBytes = 320 << 10
	// refillTime is how soon a peer must be freed again to get smaller tables.
	refillTime = 6 * time.Hour

	// A peer that is heavy with the smallest tables may need what it holds. It is exempt for minExemption,
	// and for eight times as long each further time.
	minExemption = 15 * time.Second
	// Smaller tables last for at least minShrunkTime, and for eight times as long after each return that has failed.
	minShrunkTime = time.Minute
	// maxBackoffs bounds those two times at 6 and 23 days.
	maxBackoffs = 5

	// Tables that are no longer used can fill a hub for good. After trialDelay, a peer with smaller tables therefore
	// gets the full ones on trial, even if the tables of others must then be freed.
	trialDelay = time.Hour
	// trialInterval is the least time between two trials of a peer.
	trialInterval = 7 * 24 * time.Hour

	// A suspected shortage may free a peer's tables maxSuspicions times, because a transfer refills them. It may do so
	// again only after the peer has been light for unusedTime, which shows that it had no use for them.
	maxSuspicions = 3
	unusedTime    = 15 * time.Minute

	// reportTime is for how long the status says that tables were freed.
	reportTime = 5 * time.Minute
)

// A shortage says how certain it is that a hub needs the memory of its peers' tables.
type shortage uint8

const (
	noShortage shortage = iota
	// suspectedShortage rests on more measured memory than the peers can explain. Unauthenticated clients can cause it.
	suspectedShortage
	provenShortage
)

// A tableHistory records what has been done to one peer's tables.
type tableHistory struct {
	// shrinks counts how often the tables were made smaller. Beyond maxShrinks, it only lengthens the exemption.
	shrinks int
	// returns counts the returns to the full size, until the full tables have lasted for refillTime.
	returns int
	// lastShrinks is the value of shrinks before the last return. It applies again if that return fails.
	lastShrinks int
	// suspicions counts how often a suspected shortage has freed the tables.
	suspicions int

	wanted int64 // wanted is the most that the peer held when its tables were freed, or 0.
	former int64 // former is what the peer held the last time, if it is on probation, or 0.

	crossedAt time.Duration // crossedAt is when the peer last became heavy or light.
	changedAt time.Duration // changedAt is when the tables were last restored, or freed for a proven shortage.
	nextTrial time.Duration
}

// noteHeld records a change of the bytes that the peer holds.
func (h *tableHistory) noteHeld(now time.Duration, before, after int64) {
	wasHeavy := before > lightBytes
	if wasHeavy == (after > lightBytes) {
		return
	}

	if !wasHeavy && now >= h.crossedAt+unusedTime {
		h.suspicions = 0
	}
	h.crossedAt = now
}

func backoff(first time.Duration, times int) time.Duration {
	return first << (3 * min(times, maxBackoffs))
}

// exemptUntil returns when the tables may be freed again.
func (h *tableHistory) exemptUntil() time.Duration {
	if h.shrinks < maxShrinks {
		return h.changedAt
	}
	return h.changedAt + backoff(minExemption, h.shrinks-maxShrinks)
}

// noteFreed records that tables of the given size were freed. They shrink if they were
// refilled soon, or with mustShrink.
func (h *tableHistory) noteFreed(now time.Duration, held int64, mustShrink bool) {
	wasRefilled := h.wanted > 0 && now < h.exemptUntil()+refillTime
	switch {
	case mustShrink: // This can happen many times a second, and must not earn a long exemption.
		h.shrinks = max(h.shrinks, min(h.shrinks, maxShrinks)+1)
	case wasRefilled:
		h.shrinks = max(h.shrinks+1, h.lastShrinks)
	case h.shrinks == 0:
		h.lastShrinks = 0
		h.returns = 0
		h.wanted = 0
	}

	h.former = 0
	if held <= probationBytes {
		h.former = held
	}
	h.wanted = max(h.wanted, held)
	h.changedAt = now
}

func (h *tableHistory) noteRestored(now time.Duration) {
	h.lastShrinks = min(h.shrinks, maxShrinks)
	h.shrinks = 0
	h.returns++
	h.changedAt = now
}

// shortage reports whether the hub is about to refuse a peer or a connection. The caller holds mu.
func (l *ProcessBudget) shortage() shortage {
	switch {
	case !l.isShort(0, l.untracked()):
		return noShortage
	case !l.isShort(0, l.explained()):
		return suspectedShortage
	}
	return provenShortage
}

// reclaim frees the tables of heavy peers until the shortage is over, or until no such peer is left.
// The caller holds mu.
func (l *ProcessBudget) reclaim() {
	for s := l.shortage(); s > l.incurable; s = l.shortage() {
		b := l.nextToReclaim(s)
		if b == nil {
			l.incurable = s
			return
		}

		held := l.running[b]
		if s == provenShortage {
			b.noteFreed(l.now, held, false)
		} else {
			b.suspicions++
		}
		l.reportUntil = l.now + reportTime

		// A lane with a small share keeps its epoch, so that a download does not interrupt the messages.
		b.cancelLanes(ErrReclaimed, func(lane *laneUsage) bool { return lane.held() >= held/4 })
	}
}

// nextToReclaim returns the largest reclaimable peer, or nil. Among peers of a similar size, it takes the one that
// has been heavy for longest, whose transfer is the most likely to be over. The caller holds mu.
func (l *ProcessBudget) nextToReclaim(s shortage) (next *Budget) {
	magnitude := func(b *Budget) int { return bits.Len64(uint64(l.running[b])) }
	for b, held := range l.running {
		if !b.isReclaimable(s) {
			continue
		}
		isBetter := next == nil || cmp.Or(
			cmp.Compare(magnitude(b), magnitude(next)),
			cmp.Compare(next.crossedAt, b.crossedAt),
			cmp.Compare(held, l.running[next]),
		) > 0
		if isBetter {
			next = b
		}
	}
	return next
}

// isReclaimable reports whether a shortage justifies freeing the peer's tables. A peer that this gateway has dialed
// was never admitted, so a site leaves its hubs alone.
func (b *Budget) isReclaimable(s shortage) bool {
	l := b.process
	if !b.admitted || l.running[b] <= lightBytes || l.now < b.exemptUntil() {
		return false
	}
	return s == provenShortage || b.suspicions < maxSuspicions
}

// hasRoomToGrow reports whether the peer's full tables are likely to fit, beside the
// bytes that were promised to others.
func (b *Budget) hasRoomToGrow(promised int64) bool {
	l := b.process
	if !b.admitted {
		return l.limit == 0 || l.tracked()+promised+b.wanted < l.limit/2
	}
	// The size is doubled, because the tables were still growing when they were freed.
	growth := l.probation.refill + 2*(promised+b.wanted)
	return l.limit == 0 || (!l.isShort(growth, l.explained()) && l.held+growth <= l.maxHeld())
}

// restore gives the peers with smaller tables the full ones again, as far as there is room. It also starts at most one
// trial. The caller holds mu.
func (l *ProcessBudget) restore() {
	var promised int64
	mayTry := !l.isShort(l.probation.refill, l.untracked())
	for b := range l.running {
		switch lasted := l.now - b.changedAt; {
		case b.shrinks == 0:
		case lasted >= backoff(minShrunkTime, b.returns) && b.hasRoomToGrow(promised):
			promised += b.wanted
			b.noteRestored(l.now)
		case mayTry && lasted >= trialDelay && l.now >= b.nextTrial:
			mayTry = false
			b.nextTrial = l.now + trialInterval
			b.noteRestored(l.now)
		case b.admitted:
			l.reportUntil = l.now + reportTime
		}

		if b.shrinks == 0 {
			l.probation.update(b)
			b.cancelLanes(errRestored, func(lane *laneUsage) bool { return lane.isShrunk })
		}
	}
}
