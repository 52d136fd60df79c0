package lanecore

import (
	"fmt"
	"time"

	"sheaf/tunnel"
)

// ErrStall ends an epoch in which the peer stopped making progress.
var ErrStall = fmt.Errorf("no progress: %w", tunnel.ReasonStalled)

// StallError returns an error that matches ErrStall and says how long the peer was given.
func StallError(waited time.Duration) error {
	return fmt.Errorf("%w for %v", ErrStall, waited.Round(time.Millisecond))
}

const (
	// stallChecks is how many checks of an idle transport make a stall.
	stallChecks = 4
	// busyDiscount is how many checks of a busy transport count as one. The awaited data
	// may still be in flight, but steady traffic must not hide a stuck peer for ever.
	busyDiscount = 16
)

// StallCheckInterval returns the time between two checks of a StallTimer.
func StallCheckInterval(floor time.Duration, p tunnel.Path) time.Duration {
	return StallTime(floor, p) / stallChecks
}

// A StallTimer detects a peer that receives data and makes no progress. An outage does
// not count, since the tunnel deals with it. The timer counts checks and not elapsed time,
// so a process that was suspended gets to read its input first. The zero value is stopped.
type StallTimer struct {
	running bool
	started time.Duration
	checked time.Duration // checked is the time of the start or the last check.
	score   int           // score is in checks of a busy transport.
}

// Restart starts the timer, or records progress.
func (t *StallTimer) Restart(now time.Duration) {
	*t = StallTimer{running: true, started: now, checked: now}
}

// due returns the time of the next check.
func (t *StallTimer) due(floor time.Duration, p tunnel.Path) time.Duration {
	return t.checked + StallCheckInterval(floor, p)
}

// Check records an interval without progress, and reports whether the peer has stalled.
func (t *StallTimer) Check(now time.Duration, p tunnel.Path) bool {
	t.checked = now
	switch {
	case p.Silent:
		t.score = 0
	case p.Repairing: // The awaited data cannot have been read yet.
	case p.InFlight > 0, p.Receiving:
		t.score++
	default:
		t.score += busyDiscount
	}

	return t.score >= stallChecks*busyDiscount
}

// overdue reports whether half of the stall time has passed.
func (t *StallTimer) overdue() bool { return t.score >= stallChecks*busyDiscount/2 }
