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
	probationTally
	// refusesNewcomers is set from a refusal for that reason until there is room.
	refusesNewcomers bool
}

// A probationTally sums up admitted peers on probation.
type probationTally struct {
	refill int64 // refill is what they would add if they grew back to their former size.
	// peers counts them, and regrown those that have grown back, now or after an earlier time.
	peers, regrown int
}

// update follows a change of a peer's memory. A newcomer can dial right after tables have been freed, so the tally
// must never be out of date.
func (p *probation) update(b *Budget) {
	before := b.probation
	b.probation = b.tallyProbation()
	p.refill += b.probation.refill - before.refill
	p.peers += b.probation.peers - before.peers
	p.regrown += b.probation.regrown - before.regrown
}

// tallyProbation returns the peer's part of the tally. The caller holds mu.
func (b *Budget) tallyProbation() (t probationTally) {
	if !b.admitted || b.former == 0 {
		return t
	}
	t.refill = max(b.former+transportBytes-b.committed, 0)
	t.peers = 1
	if b.process.running[b] > lightBytes || b.shrinks > 0 {
		t.regrown = 1
	}
	return t
}

// isLikely reports whether the peers are expected to grow back.
func (t probationTally) isLikely() bool { return t.regrown > 0 && t.regrown*regrownShare >= t.peers }

// reviewProbation ends the probations that are over. The caller holds mu.
func (l *ProcessBudget) reviewProbation() {
	for b := range l.running {
		if b.former != 0 && l.now >= b.changedAt+probationTime {
			b.former = 0
			l.probation.update(b)
		}
	}
	l.probation.refusesNewcomers = l.probation.refusesNewcomers && l.mayOverfill()
}

// mayOverfill reports whether a further peer would not fit once the peers on probation have grown back as expected.
// The caller holds mu.
func (l *ProcessBudget) mayOverfill() bool {
	p := &l.probation
	if l.limit == 0 || p.refill == 0 || !p.isLikely() {
		return false
	}
	expected := l.committed - l.admitted*transportBytes + p.refill
	return expected+reservedBytes > l.maxHeld()-refillMargin.of(l.limit)
}
