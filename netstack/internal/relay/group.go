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
	// Evicted counts UDP sessions, and Dropped the datagrams that did not fit into their queues.
	Evicted, Dropped atomic.Uint64
}

// A Group is a set of spliced connections that can be reset together.
type Group struct {
	Counters *Counters // Counters may be nil.
	Memory   *budget.Budget

	mu      sync.Mutex // mu guards closed and relays.
	closed  bool
	relays  map[*Relay]bool
	running sync.WaitGroup
}

// Splice copies bytes between two ends until both have half-closed. If either breaks, both are reset, after the other
// has been given all bytes that had arrived from the broken one. If the group is closed, both are reset at once.
// Splice closes both before it returns.
func (g *Group) Splice(client, server End, label Label) {
	r := newRelay(client, server, g.Memory)
	r.label = label
	if !g.add(r) {
		client.Reset()
		server.Reset()
		client.Close()
		server.Close()
		return
	}
	defer g.remove(r)

	if g.Counters != nil {
		g.Counters.Opened.Add(1)
		g.Counters.Active.Add(1)
		defer g.Counters.Active.Add(-1)
	}
	r.run()
}

func (g *Group) add(r *Relay) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return false
	}
	if g.relays == nil {
		g.relays = make(map[*Relay]bool)
	}
	g.relays[r] = true
	g.running.Add(1)
	return true
}

func (g *Group) remove(r *Relay) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.relays, r)
	g.running.Done()
}

// Relays returns the relays that are running.
func (g *Group) Relays() []*Relay {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Collect(maps.Keys(g.relays))
}

// Close resets the group's connections and waits for them to end.
func (g *Group) Close() {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	for _, r := range g.Relays() {
		r.toServer.src.Reset()
		r.toServer.dst.Reset()
	}
	g.running.Wait()
}
