// Package fairshare orders the entries of a cache that several owners share. The next entry to
// evict is the oldest one of the owner that holds most. One owner can therefore use the whole
// cache, but cannot displace another that holds less.
package fairshare

import (
	"container/heap"
	"container/list"
)

// A List is an eviction order. The zero value is empty. It is not safe for concurrent use.
type List[V any] struct {
	byOwner map[string]*share
	largest shareHeap
}

// An Entry is a value's place in a List.
type Entry[V any] struct {
	Value V

	weight  int
	share   *share
	element *list.Element
}

// A share holds one owner's entries, oldest first.
type share struct {
	owner   string
	entries list.List
	weight  int
	index   int // This is its position in the heap.
}

// Add appends a value, whose weight counts towards its owner's share.
func (l *List[V]) Add(owner string, value V, weight int) *Entry[V] {
	s := l.byOwner[owner]
	if s == nil {
		if l.byOwner == nil {
			l.byOwner = make(map[string]*share)
		}
		s = &share{owner: owner}
		l.byOwner[owner] = s
		heap.Push(&l.largest, s)
	}
	e := &Entry[V]{Value: value, weight: weight, share: s}
	e.element = s.entries.PushBack(e)
	s.weight += weight
	heap.Fix(&l.largest, s.index)
	return e
}

// Remove removes an entry that is in the list, and returns its value.
func (l *List[V]) Remove(e *Entry[V]) V {
	s := e.share
	s.entries.Remove(e.element)
	s.weight -= e.weight
	if s.entries.Len() > 0 {
		heap.Fix(&l.largest, s.index)
	} else {
		heap.Remove(&l.largest, s.index)
		delete(l.byOwner, s.owner)
	}
	return e.Value
}

// Victim returns the entry to evict next. The list must not be empty.
func (l *List[V]) Victim() *Entry[V] { return l.largest[0].entries.Front().Value.(*Entry[V]) }

// shareHeap implements heap.Interface, with the heaviest share on top.
type shareHeap []*share

func (h shareHeap) Len() int           { return len(h) }
func (h shareHeap) Less(i, j int) bool { return h[i].weight > h[j].weight }

func (h shareHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *shareHeap) Push(x any) {
	s := x.(*share)
	s.index = len(*h)
	*h = append(*h, s)
}

func (h *shareHeap) Pop() any {
	last := len(*h) - 1
	s := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return s
}
