package limit

import "time"

const (
	// A busy peer can hold about probationBytes even with the smallest tables, so freeing a peer of that size may gain
	// nothing. Such a peer is then on probation for probationTime.
	probationBytes = 1 << 20
	probationTime  = 15 * time.Minute
	// If 1/regrownShare of those peers have grown back, the others are expected to follow.
	regrownShare = 8
	// refillMargin is the room for newcomers that turn out to be just as heavy.
	refillMargin level = 1
)

// A probation keeps a hub from giving newcomers the memory that its peers are about to take back. It would otherwise
// admit more peers than it can hold, and would have to end their epochs again and again.
type probation struct {
	refill   int64 // refill is what the peers on probation would add if they grew back to their former size.
	isLikely bool  // isLikely is set if they are expected to.
	// refusesNewcomers is set from a refusal for that reason until there is room.
	refusesNewcomers bool
}

// update follows a change of a peer's memory.
func (p *probation) update(b *Budget) {
	p.refill -= b.refill
	b.refill = 0
	if b.admitted {
		b.refill = max(b.former+transportBytes-b.committed, 0)
	}
	p.refill += b.refill
}

// reviewProbation ends the probations that are over, and judges the others. The caller holds mu.
func (l *ProcessBudget) reviewProbation() {
	var all, regrown int
	for b, held := range l.running {
		if b.former == 0 {
			continue
		}

		all++
		if held > lightBytes || b.shrinks > 0 {
			regrown++
		}
		if l.now >= b.changedAt+probationTime {
			b.former = 0
			l.probation.update(b)
		}
	}

	p := &l.probation
	p.isLikely = regrown > 0 && regrown*regrownShare >= all
	p.refusesNewcomers = p.refusesNewcomers && l.mayOverfill()
}

// mayOverfill reports whether a further peer would not fit once the peers on probation have grown back as expected.
// The caller holds mu.
func (l *ProcessBudget) mayOverfill() bool {
	p := &l.probation
	if l.limit == 0 || p.refill == 0 || !p.isLikely {
		return false
	}
	expected := l.committed - l.admitted*transportBytes + p.refill
	return expected+reservedBytes > l.maxHeld()-refillMargin.of(l.limit)
}
