package lane

// A detail says whether a copy of the counters lists the topics, or only their sums by message type.
type detail string

const (
	withTopics    detail = "topics"
	withoutTopics detail = "sums"
)

// Snapshot returns the counters of all epochs. If the current epoch is still busy with
// a frame when timeout is closed, its most recently copied counters are used, which list no topics.
func (l *Lane) Snapshot(timeout <-chan struct{}) *Snapshot {
	return l.source(timeout, withTopics).Snapshot(l.Fault(l.Clock()))
}

// BriefSnapshot is like Snapshot, but lists no topics.
func (l *Lane) BriefSnapshot(timeout <-chan struct{}) *Snapshot {
	return l.source(timeout, withoutTopics).Snapshot(l.Fault(l.Clock()))
}

// AddTo adds the lane's counters to a sum. It waits for a busy lane as Snapshot does.
func (l *Lane) AddTo(sum *Sum, timeout <-chan struct{}) {
	sum.Add(l.source(timeout, withoutTopics))
}

func (l *Lane) source(timeout <-chan struct{}, d detail) Source {
	s := Source{
		Class: l.Class, Registry: l.Codec.Registry, Counters: &l.counters, Health: &l.health,
		Totals:     func(visit func(Totals)) { l.visitTotals(timeout, d, visit) },
		OmitTopics: d == withoutTopics,
	}

	s.Dropped, s.DroppedBytes = l.Queue.Drops()
	s.Dropped += l.expired.Load()
	s.DroppedBytes += l.expiredBytes.Load()
	return s
}

// visitTotals passes the totals of the ended epochs to visit, and then those of the current one.
// Their maps are borrowed until visit returns, and must not be modified.
func (l *Lane) visitTotals(timeout <-chan struct{}, d detail, visit func(Totals)) {
	l.mu.Lock()
	e := l.current
	visit(l.endedTotals(d))
	l.mu.Unlock()

	if e != nil {
		if t := e.recount(timeout, d); t != nil {
			visit(*t)
		}
	}
}

// endedTotals returns a shallow copy of the totals of the ended epochs. The caller holds mu.
func (l *Lane) endedTotals(d detail) Totals {
	ended := l.totals
	if d == withoutTopics {
		ended.Sent = l.kinds.WithoutTopics(&l.totals.Sent)
	}
	return ended
}

// recount returns the epoch's counters, or e.counted if the epoch is busy until timeout is closed.
func (e *epoch) recount(timeout <-chan struct{}, d detail) *Totals {
	if e.mu.TryLock() {
		defer e.mu.Unlock()
		return e.count(d)
	}

	// The epoch is busy. Callers share one wait for mu, so that their timeouts do not pile up goroutines.
	select {
	case <-timeout:
		return e.counted.Load()
	case result := <-e.counting.DoChan(string(d), func() (any, error) {
		e.mu.Lock()
		defer e.mu.Unlock()
		return e.count(d), nil
	}):
		return result.Val.(*Totals)
	}
}

// count returns a copy of the epoch's counters, which must not be modified. It also refreshes e.counted, without
// topics, because no budget covers that memory. The caller holds mu.
func (e *epoch) count(d detail) *Totals {
	sent := e.kinds.WithoutTopics(e.codec.Merger.Stats())
	brief := e.tally.Totals(&sent, e.core.DatagramStats())
	e.counted.Store(brief)
	if d == withoutTopics {
		return brief
	}
	return e.totals()
}

// totals returns a copy of the epoch's counters. The caller holds mu.
func (e *epoch) totals() *Totals {
	return e.tally.Totals(e.codec.Merger.Stats(), e.core.DatagramStats())
}
