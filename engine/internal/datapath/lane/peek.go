package lane

import "sheaf/engine/aggregate"

// PeekSent passes the encoder's counters to visit, which borrows them: first those of the ended epochs, and then those
// of the current one. Unlike [Lane.Snapshot], it neither copies nor waits. It reports false if the current epoch was
// busy and is missing.
func (l *Lane) PeekSent(visit func(*aggregate.Stats)) (isComplete bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	visit(&l.totals.Sent)

	e := l.current
	if e == nil {
		return true
	}
	if !e.mu.TryLock() { // Waiting would also reverse the order of the two locks.
		return false
	}
	defer e.mu.Unlock()
	visit(e.codec.Merger.Stats())
	return true
}
