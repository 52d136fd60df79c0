package conntrack

import (
	"maps"
	"time"

	"sheaf/parsers"
)

// trimInterval limits how often Trim searches a table.
const trimInterval = time.Minute

// Trim removes the ended connections and the unanswered SYNs that have expired, which would otherwise fill the table.
// It keeps the connections that are only silent, so that TakeAll still returns them. It should be called regularly.
func (t *Table) Trim(now time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now-t.openings.swept < trimInterval {
		return
	}

	t.openings.sweep(now)
	maps.DeleteFunc(t.conns, func(_ parsers.FlowKey, e entry) bool { return e.state == stateClosed && e.expired(now) })
	if len(t.conns) == 0 {
		t.conns = nil // An empty map keeps its memory.
	}
}
