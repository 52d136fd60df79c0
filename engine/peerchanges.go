package engine

import (
	"sync"
	"time"
)

// peerChanges queues the peers whose state has changed. It holds each peer at most once.
type peerChanges struct {
	// ready has a token whenever the queue is not empty.
	ready chan struct{}

	mu     sync.Mutex
	queue  []*peer
	queued map[*peer]bool
}

func newPeerChanges() *peerChanges {
	return &peerChanges{ready: make(chan struct{}, 1), queued: map[*peer]bool{}}
}

// add queues a peer unless it is nil. It never blocks.
func (c *peerChanges) add(p *peer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p == nil || c.queued[p] {
		return
	}
	c.queue, c.queued[p] = append(c.queue, p), true
	select {
	case c.ready <- struct{}{}:
	default:
	}
}

// reschedule replaces a timer, which may be nil, with one that queues p at the given time. It
// returns nil if that time is zero.
func (c *peerChanges) reschedule(old *time.Timer, p *peer, at time.Time) *time.Timer {
	if old != nil {
		old.Stop()
	}
	if at.IsZero() {
		return nil
	}
	return time.AfterFunc(time.Until(at), func() { c.add(p) })
}

// take empties the queue.
func (c *peerChanges) take() (peers []*peer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	peers, c.queue, c.queued = c.queue, nil, map[*peer]bool{}
	return peers
}
