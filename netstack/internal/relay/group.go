package relay

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"sheaf/netstack/internal/budget"
)

// Counters count connections. A [Group] updates Active and Opened, and its owner updates the rest.
type Counters struct {
	Active                  atomic.Int64
	Opened, Refused, Failed atomic.Uint64
}

// A Group is a set of spliced connections that can be reset together.
type Group struct {
	Counters *Counters
	Memory   *budget.Budget

	mu      sync.Mutex // mu guards closed and pairs.
	closed  bool
	pairs   map[*pair]bool
	running sync.WaitGroup
}

type pair struct{ a, b End }

// Splice is like the function [Splice], but resets both ends at once if the group is closed.
func (g *Group) Splice(a, b End) {
	p := &pair{a, b}
	if !g.add(p) {
		a.Reset()
		b.Reset()
		a.Close()
		b.Close()
		return
	}
	g.Counters.Opened.Add(1)
	g.Counters.Active.Add(1)
	Splice(a, b, g.Memory)
	g.Counters.Active.Add(-1)
	g.mu.Lock()
	delete(g.pairs, p)
	g.mu.Unlock()
	g.running.Done()
}

func (g *Group) add(p *pair) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return false
	}
	if g.pairs == nil {
		g.pairs = make(map[*pair]bool)
	}
	g.pairs[p] = true
	g.running.Add(1)
	return true
}

// Close resets the group's connections and waits for them to end.
func (g *Group) Close() {
	g.mu.Lock()
	g.closed = true
	pairs := slices.Collect(maps.Keys(g.pairs))
	g.mu.Unlock()
	for _, p := range pairs {
		p.a.Reset()
		p.b.Reset()
	}
	g.running.Wait()
}
