package conntrack

import (
	"context"
	"slices"
	"sync"
	"time"

	"sheaf/internal/base/lifecycle"
)

// Resets are spread out, because every client answers one with a handshake and its subscriptions.
const (
	// peerInterval keeps those of one site within a slow link's capacity.
	peerInterval = 250 * time.Millisecond
	// gatewayInterval protects the broker from those of a large fleet.
	gatewayInterval = 10 * time.Millisecond
)

// A Pacer resets the connections of several peers in turn. Its methods are safe for concurrent use.
type Pacer[Peer comparable] struct {
	// resetOne resets one marked connection of a peer, and reports false if there is none.
	resetOne func(Peer) bool
	woken    chan struct{}

	mu    sync.Mutex
	added map[Peer]struct{} // added holds the peers that Run has yet to take over.
}

// NewPacer returns a Pacer that calls resetOne for each peer until it reports false.
func NewPacer[Peer comparable](resetOne func(Peer) bool) *Pacer[Peer] {
	return &Pacer[Peer]{resetOne: resetOne, woken: make(chan struct{}, 1), added: map[Peer]struct{}{}}
}

// Add schedules the peers, which have the given numbers of marked connections. It returns the sum of
// those, and at most how long their resets take.
func (p *Pacer[Peer]) Add(marked map[Peer]int) (total int, duration time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var rounds []int // rounds has the number of resets in each round.
	for peer, n := range marked {
		p.added[peer] = struct{}{}
		total += n
		rounds = append(rounds, make([]int, max(n-len(rounds), 0))...)
		for i := range n {
			rounds[i]++
		}
	}
	for _, resets := range rounds {
		duration += max(peerInterval, time.Duration(resets)*gatewayInterval)
	}
	select {
	case p.woken <- struct{}{}:
	default:
	}
	return total, duration
}

// Run resets connections until ctx ends. Each round resets one of every peer.
func (p *Pacer[Peer]) Run(ctx context.Context) {
	var peers []Peer
	for ctx.Err() == nil {
		if len(peers) == 0 {
			select {
			case <-p.woken:
			case <-ctx.Done():
			}
		}
		start := time.Now()
		peers = slices.DeleteFunc(p.takeAdded(peers), func(peer Peer) bool {
			if ctx.Err() != nil || !p.resetOne(peer) {
				return true
			}
			lifecycle.Sleep(ctx, gatewayInterval)
			return false
		})
		lifecycle.Sleep(ctx, peerInterval-time.Since(start))
	}
}

// takeAdded returns the given peers together with the added ones.
func (p *Pacer[Peer]) takeAdded(peers []Peer) []Peer {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, peer := range peers {
		delete(p.added, peer)
	}
	for peer := range p.added {
		peers = append(peers, peer)
	}
	clear(p.added)
	return peers
}
