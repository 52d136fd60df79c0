package link

import (
	"sync"
	"sync/atomic"
	"time"
)

// A statusTracker holds a Link's state and counters. The zero value describes a link that has had no guest yet.
// Its methods are safe for concurrent use.
type statusTracker struct {
	received, sent, dropped, invalid atomic.Uint64

	mu     sync.Mutex // guards status
	status Status     // Its frame counters are unused; the atomic fields above hold them.
}

// up records that a guest has connected.
func (t *statusTracker) up() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.status.Up = true
	t.status.Since = time.Now()
	t.status.Fault = ""
	t.status.Connects++
}

// down records that no guest is connected. If fault is not empty, it is stored as the reason.
func (t *statusTracker) down(fault string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.status.Up {
		t.status.Up = false
		t.status.Since = time.Now()
	}
	if fault != "" {
		t.status.Fault = fault
	}
}

// Status implements Link.
func (t *statusTracker) Status() Status {
	t.mu.Lock()
	defer t.mu.Unlock() // The counters are read under the lock, so that none is newer than the state.
	s := t.status
	s.Received, s.Sent = t.received.Load(), t.sent.Load()
	s.Dropped = t.dropped.Load()
	s.Invalid = t.invalid.Load()
	return s
}
