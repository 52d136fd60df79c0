package peers

import (
	"sync"
	"time"
)

// Changes queues the peers whose state has changed. It holds each peer at most once.
type Changes struct {
	// ready has a token whenever the queue is not empty.
	ready chan struct{}

	mu     sync.Mutex
	queue  []*Peer
	queued map[*Peer]bool
}

// NewChanges returns an empty queue.
func NewChanges() *Changes {
	return &Changes{ready: make(chan struct{}, 1), queued: map[*Peer]bool{}}
}

// Add queues a peer unless it is nil. It never blocks.
func (c *Changes) Add(p *Peer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p == nil || c.queued[p] {
		return
	}
	c.queue = append(c.queue, p)
	c.queued[p] = true
	select {
	case c.ready <- struct{}{}:
	default:
	}
}

// Reschedule replaces a timer, which may be nil, with one that queues p at the given time. It
// returns nil if that time is zero.
func (c *Changes) Reschedule(old *time.Timer, p *Peer, at time.Time) *time.Timer {
	if old != nil {
		old.Stop()
	}
	if at.IsZero() {
		return nil
	}
	return time.AfterFunc(time.Until(at), func() { c.Add(p) })
}

// Ready returns a channel that delivers a value when the queue is not empty.
func (c *Changes) Ready() <-chan struct{} { return c.ready }

// Take empties the queue.
func (c *Changes) Take() (peers []*Peer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	peers = c.queue
	c.queue = nil
	c.queued = map[*Peer]bool{}
	return peers
}
