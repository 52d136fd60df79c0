package bridge

// A streamLock is a mutex whose holder may wait for the network. It is a channel with one slot, because testing/synctest
// does not count a goroutine that waits for a sync.Mutex as blocked, so such a wait would stop virtual time for ever.
type streamLock chan struct{}

func newStreamLock() streamLock { return make(streamLock, 1) }

func (l streamLock) Lock() { l <- struct{}{} }

func (l streamLock) Unlock() { <-l }

// TryLock takes the lock if it is free, and reports whether it has done so.
func (l streamLock) TryLock() bool {
	select {
	case l <- struct{}{}:
		return true
	default:
		return false
	}
}
