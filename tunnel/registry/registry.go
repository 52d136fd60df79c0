// Package registry indexes a gateway's peers by name, by key and by IP address.
//
// A gateway has one Registry. The tunnel uses it to authenticate connections, and the data path
// uses it to route packets and to check their source addresses. Peers and routes are added and
// removed one at a time, and no change or look-up scans the other peers.
//
// A route has one next hop, which receives its packets, and a list of sources, which may send from it.
// The hubs of a group are all sources, and the selected one is the next hop. A route without a next hop
// is unreachable, and does not fall back to a shorter prefix.
//
// The registry has no size limit of its own, because only the operator's configuration adds to it.
package registry

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"sheaf/internal/base/prefixtable"
)

var (
	// ErrConflict reports that a name, key or peer is already registered differently.
	ErrConflict = errors.New("already registered")
	// ErrUnknownPeer reports that a route refers to a peer that is not registered.
	ErrUnknownPeer = errors.New("unknown peer")
)

// Registry holds peers of type P, usually a pointer, which authenticate with keys of type K.
// Look-ups that find nothing return the zero P. The zero Registry is empty and ready to use, and
// all methods are safe for concurrent use.
type Registry[K, P comparable] struct {
	// routes is a persistent trie. A change copies one path of it, so packets never wait for mu.
	routes atomic.Pointer[prefixtable.Table[*Route[P]]]

	// mu guards the maps and serialises changes to routes.
	mu      sync.RWMutex
	byName  map[string]P
	byKey   map[K]P
	entries map[P]*entry[K]
}

// entry records where the indexes refer to one peer.
type entry[K comparable] struct {
	name     string
	keys     []K
	prefixes map[netip.Prefix]struct{}
}

// Put adds a peer, or replaces its keys if it is already registered under that name. It copies
// keys. If it returns an error, nothing has changed.
func (r *Registry[K, P]) Put(name string, keys []K, peer P) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.entries[peer]
	if other, taken := r.byName[name]; (taken && other != peer) || (e != nil && e.name != name) {
		return fmt.Errorf("peer %q is %w", name, ErrConflict)
	}
	for _, key := range keys {
		if other, taken := r.byKey[key]; taken && other != peer {
			return fmt.Errorf("a key of peer %q is %w for peer %q", name, ErrConflict, r.entries[other].name)
		}
	}
	if r.entries == nil {
		r.byName = map[string]P{}
		r.byKey = map[K]P{}
		r.entries = map[P]*entry[K]{}
	}
	if e == nil {
		e = &entry[K]{name: name, prefixes: map[netip.Prefix]struct{}{}}
		r.byName[name] = peer
		r.entries[peer] = e
	}
	for _, key := range e.keys {
		delete(r.byKey, key)
	}
	e.keys = slices.Clone(keys)
	for _, key := range keys {
		r.byKey[key] = peer
	}
	return nil
}

// Remove removes a peer from every index and from every route, if it is registered.
//
// The routes themselves remain until they are replaced or deleted. Otherwise a peer with a shorter
// prefix would receive the traffic of a subnet while that subnet moves between two other peers.
func (r *Registry[K, P]) Remove(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	peer, ok := r.byName[name]
	if !ok {
		return
	}
	e := r.entries[peer]
	for prefix := range e.prefixes {
		r.routes.Store(r.routes.Load().With(prefix, r.Route(prefix).without(peer)))
	}
	for _, key := range e.keys {
		delete(r.byKey, key)
	}
	delete(r.byName, name)
	delete(r.entries, peer)
}

// ByName returns the peer with the given name.
func (r *Registry[K, P]) ByName(name string) P {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.byName[name]
}

// ByKey returns the peer that may authenticate with the given key.
func (r *Registry[K, P]) ByKey(key K) P {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.byKey[key]
}

// Len returns the number of peers.
func (r *Registry[K, P]) Len() int {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return len(r.byName)
}

// All returns a snapshot of the peers in no particular order.
func (r *Registry[K, P]) All() []P {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.AppendSeq(make([]P, 0, len(r.byName)), maps.Values(r.byName))
}
