package vm

import (
	"slices"
	"time"

	"sheaf/internal/base/recent"
)

// maxTotals limits how many removed ports keep their counters. Beyond it, the port that was removed
// first is forgotten and starts from zero if it returns.
const maxTotals = 1 << 12

// totals holds the counters of closed backends by port name.
type totals struct {
	byName map[string]backendStatus
	losses map[string]*recent.Window // losses also has the open ports.
	order  []string                  // order lists the names, least recently removed first.
	start  time.Time                 // start is the origin of the times in losses.
}

func newTotals() totals {
	return totals{byName: make(map[string]backendStatus), losses: make(map[string]*recent.Window), start: time.Now()}
}

// recentLosses takes the current counts of a port's losses, and returns the reasons that have occurred lately.
func (t *totals) recentLosses(name string, losses recent.Counts) (reasons []string) {
	if t.losses[name] == nil {
		t.losses[name] = new(recent.Window)
	}

	for why, growth := range t.losses[name].Sample(time.Since(t.start), func() recent.Counts { return losses }) {
		if growth > 0 {
			reasons = append(reasons, why)
		}
	}
	slices.Sort(reasons)
	return reasons
}

// keep adds the counters of a backend that has been closed.
func (t *totals) keep(name string, s backendStatus) {
	sum := t.with(name, s)
	sum.Up = false
	sum.Since = time.Time{}
	sum.Fault = ""
	sum.vsock.Streams = 0
	t.byName[name] = sum
	t.order = append(slices.DeleteFunc(t.order, func(n string) bool { return n == name }), name)
	if len(t.order) > maxTotals {
		delete(t.byName, t.order[0])
		delete(t.losses, t.order[0])
		t.order = t.order[1:]
	}
}

// with returns s plus the counters of the port's earlier backends.
func (t *totals) with(name string, s backendStatus) backendStatus {
	before := t.byName[name]
	s.Connects += before.Connects
	s.Received += before.Received
	s.Sent += before.Sent
	s.Dropped += before.Dropped
	s.Invalid += before.Invalid
	s.vsock.Calls += before.vsock.Calls
	s.vsock.Dials += before.vsock.Dials
	s.vsock.Refused += before.vsock.Refused
	s.vsock.Violations += before.vsock.Violations
	s.vsock.Overdue += before.vsock.Overdue
	s.vsock.BytesFrom += before.vsock.BytesFrom
	s.vsock.BytesTo += before.vsock.BytesTo
	return s
}
