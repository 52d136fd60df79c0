package budget

import "sync"

// shareFactor is how many slots an owner may hold for each one that is free. One owner can
// therefore take 7/8 of the slots, and n equal owners 7n/(7n+1) together. This is the dynamic
// threshold that a Budget applies to buffers.
const shareFactor = 7

// Shares keeps one owner from taking all slots of a table. The zero value is ready to use.
type Shares struct {
	mu   sync.Mutex
	held map[string]int64
}

// Take reports whether an owner gets one of the free slots. The owner "" is not limited.
func (s *Shares) Take(owner string, free int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if free <= 0 || (owner != "" && s.held[owner] >= shareFactor*free) {
		return false
	}
	if s.held == nil {
		s.held = make(map[string]int64)
	}
	s.held[owner]++
	return true
}

// Release returns a slot that Take has granted.
func (s *Shares) Release(owner string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held[owner]--
	if s.held[owner] <= 0 {
		delete(s.held, owner)
	}
}

// Owners returns how many owners hold a slot.
func (s *Shares) Owners() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.held)
}
