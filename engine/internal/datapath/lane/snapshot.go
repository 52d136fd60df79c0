package lane

import "sheaf/engine/internal/datapath/lanestatus"

// Snapshot returns the counters of all epochs. If the current epoch is still busy with
// a frame when timeout is closed, its most recently copied counters are used.
func (l *Lane) Snapshot(timeout <-chan struct{}) *lanestatus.Snapshot {
	return l.source(timeout).Snapshot(l.Fault(l.Clock()))
}

// AddTo adds the lane's counters to a sum. It waits for a busy lane as Snapshot does.
func (l *Lane) AddTo(sum *lanestatus.Sum, timeout <-chan struct{}) { sum.Add(l.source(timeout)) }

func (l *Lane) source(timeout <-chan struct{}) lanestatus.Source {
	s := lanestatus.Source{
		Class: l.Class, Registry: l.Codec.Registry, Counters: &l.counters, Health: &l.health,
		Totals: func(visit func(lanestatus.Totals)) { l.visitTotals(timeout, visit) },
	}

	s.Dropped, s.DroppedBytes = l.Queue.Drops()
	s.Dropped += l.expired.Load()
	s.DroppedBytes += l.expiredBytes.Load()
	return s
}

// visitTotals passes the totals of the ended epochs to visit, and then those of the current one.
// Their maps are borrowed until visit returns, and must not be modified.
func (l *Lane) visitTotals(timeout <-chan struct{}, visit func(lanestatus.Totals)) {
	l.mu.Lock()
	e := l.current
	visit(l.totals)
	l.mu.Unlock()

	if e != nil {
		e.recount(timeout)
		if t := e.counted.Load(); t != nil {
			visit(*t)
		}
	}
}

// recount refreshes e.counted, and waits for that until timeout is closed.
func (e *epoch) recount(timeout <-chan struct{}) {
	if e.mu.TryLock() {
		defer e.mu.Unlock()
		e.counted.Store(e.totals())
		return
	}

	// The epoch is busy. Callers share one wait for mu, so that their timeouts do not pile up goroutines.
	select {
	case <-timeout:
	case <-e.counting.DoChan("", func() (any, error) {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.counted.Store(e.totals())
		return nil, nil
	}):
	}
}

// totals returns a copy of the epoch's counters. The caller holds mu.
func (e *epoch) totals() *lanestatus.Totals {
	return e.tally.Totals(e.codec.Merger.Stats(), e.core.DatagramStats())
}
