//go:build !slim

package netstack

import "sync"

// shareFactor is how many slots an owner may hold for each one that is free. One owner can
// therefore take 7/8 of the slots, and n equal owners 7n/(7n+1) together. This is the dynamic
// threshold that a budget applies to buffers.
const shareFactor = 7

// shares keeps one owner from taking all slots of a table. The zero value is ready to use.
type shares struct {
	mu   sync.Mutex
	held map[string]int64
}

// take reports whether an owner gets one of the free slots. The owner "" is not limited.
func (s *shares) take(owner string, free int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if free <= 0 || owner != "" && s.held[owner] >= shareFactor*free {
		return false
	}
	if s.held == nil {
		s.held = make(map[string]int64)
	}
	s.held[owner]++
	return true
}

// release returns a slot that take has granted.
func (s *shares) release(owner string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held[owner]--; s.held[owner] <= 0 {
		delete(s.held, owner)
	}
}
