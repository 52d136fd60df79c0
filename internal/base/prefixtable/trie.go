package prefixtable

import (
	"iter"
	"net/netip"

	"github.com/gaissmai/bart"
)

// A trie hides bart's types from the packages that import this one.
type trie interface {
	Insert(netip.Prefix, any)
	Delete(netip.Prefix)
	Get(netip.Prefix) (any, bool)
	Lookup(netip.Addr) (any, bool)
	Contains(netip.Addr) bool
	OverlapsPrefix(netip.Prefix) bool
	Size() int
	AllSorted() iter.Seq2[netip.Prefix, any]
	Subnets(netip.Prefix) iter.Seq2[netip.Prefix, any]
	Supernets(netip.Prefix) iter.Seq2[netip.Prefix, any]
	with(netip.Prefix, any) trie
	without(netip.Prefix) trie
}

// emptyTrie stands in for the trie of a zero Table, and is never modified.
var emptyTrie = newTrie()

// newTrie is not inlined, because its body would bring bart's types into its callers.
//
//go:noinline
func newTrie() trie { return bartTrie{new(bart.Table[any])} }

type bartTrie struct{ *bart.Table[any] }

func (t bartTrie) with(p netip.Prefix, value any) trie { return bartTrie{t.InsertPersist(p, value)} }

func (t bartTrie) without(p netip.Prefix) trie { return bartTrie{t.DeletePersist(p)} }
