package lane

// Peek passes the lane's counters without topics to visit, which borrows their maps: first those of the ended epochs,
// and then those of the current one. Unlike [Lane.Snapshot], it does not wait. It reports false if the current epoch
// was busy and is missing.
func (l *Lane) Peek(visit func(Totals)) (isComplete bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	visit(l.endedTotals(withoutTopics))

	e := l.current
	if e == nil {
		return true
	}
	if !e.mu.TryLock() { // Waiting would also reverse the order of the two locks.
		return false
	}
	defer e.mu.Unlock()
	visit(*e.count(withoutTopics))
	return true
}
