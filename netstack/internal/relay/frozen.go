package relay

import "sync"

// A Frozen is the state of an end's base once that has been frozen. See [sheaf/internal/base/carryover.Part].
type Frozen struct {
	parked func()

	mu     sync.Mutex
	unsent []byte // unsent is owned. The buffers of the relay's other end bound it.
}

// NewFrozen returns the state of a base that is being frozen with the given function.
func NewFrozen(parked func()) *Frozen { return &Frozen{parked: parked} }

// Park makes the base's reader wait until the channel is closed.
func (f *Frozen) Park(reset <-chan struct{}) {
	f.parked()
	<-reset
}

// Keep copies bytes that the next process must send.
func (f *Frozen) Keep(b []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unsent = append(f.unsent, b...)
}

// Unsent returns those bytes, which the caller must not change.
func (f *Frozen) Unsent() []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.unsent
}
