// Package prefixtable maps IP prefixes to values, and finds the longest prefix that matches an
// address. It wraps github.com/gaissmai/bart, which no other package of this module may import.
//
// The compiler instantiates a generic type again in every package that can reach it, even through
// unexported fields, and bart's code is large. This package therefore instantiates bart once and
// keeps it behind an interface.
package prefixtable

import (
	"iter"
	"net/netip"
)

// A Table maps prefixes to values. The zero value is empty. Any number of goroutines may read a
// table that none modifies.
type Table[V any] struct {
	trie trie // trie is nil until the first insertion.
}

// A Set is a table without values.
type Set = Table[struct{}]

func (t *Table[V]) read() trie {
	if t.trie == nil {
		return emptyTrie
	}
	return t.trie
}

// Insert adds a prefix, or replaces its value.
func (t *Table[V]) Insert(p netip.Prefix, value V) {
	if t.trie == nil {
		t.trie = newTrie()
	}
	t.trie.Insert(p, value)
}

// Delete removes exactly this prefix, if the table has it.
func (t *Table[V]) Delete(p netip.Prefix) {
	if t.trie != nil {
		t.trie.Delete(p)
	}
}

// With is like Insert, but leaves t unchanged and returns a new table. The two share memory, so
// Insert and Delete must not be called on either.
func (t *Table[V]) With(p netip.Prefix, value V) *Table[V] {
	return &Table[V]{t.read().with(p, value)}
}

// Without is to Delete what With is to Insert.
func (t *Table[V]) Without(p netip.Prefix) *Table[V] { return &Table[V]{t.read().without(p)} }

// Get returns the value of exactly this prefix.
func (t *Table[V]) Get(p netip.Prefix) (V, bool) {
	stored, ok := t.read().Get(p)
	value, _ := stored.(V)
	return value, ok
}

// Lookup returns the value of the longest prefix that contains a. It does not allocate.
func (t *Table[V]) Lookup(a netip.Addr) (V, bool) {
	stored, ok := t.read().Lookup(a)
	value, _ := stored.(V)
	return value, ok
}

// Contains reports whether any prefix contains a.
func (t *Table[V]) Contains(a netip.Addr) bool { return t.read().Contains(a) }

// Overlaps reports whether any prefix shares an address with p.
func (t *Table[V]) Overlaps(p netip.Prefix) bool { return t.read().OverlapsPrefix(p) }

// Len returns the number of prefixes.
func (t *Table[V]) Len() int { return t.read().Size() }

// All yields every entry, sorted by prefix.
func (t *Table[V]) All() iter.Seq2[netip.Prefix, V] { return typed[V](t.read().AllSorted()) }

// Subnets yields the entries that p covers, including p itself, sorted by prefix.
func (t *Table[V]) Subnets(p netip.Prefix) iter.Seq2[netip.Prefix, V] {
	return typed[V](t.read().Subnets(p))
}

// Supernets yields the entries that cover p, including p itself, from the longest to the shortest.
func (t *Table[V]) Supernets(p netip.Prefix) iter.Seq2[netip.Prefix, V] {
	return typed[V](t.read().Supernets(p))
}

func typed[V any](entries iter.Seq2[netip.Prefix, any]) iter.Seq2[netip.Prefix, V] {
	return func(yield func(netip.Prefix, V) bool) {
		for p, stored := range entries {
			value, _ := stored.(V)
			if !yield(p, value) {
				return
			}
		}
	}
}
