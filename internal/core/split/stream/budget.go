package stream

import (
	"sync/atomic"

	"sheaf/internal/base/connmem"
)

// A Budget bounds the bytes that streams may buffer. It counts what they have been promised, which
// is usually far more than they hold. It is safe for concurrent use.
type Budget struct {
	// Parent, if set, is charged as well. A peer's budget has that of the gateway as its parent.
	Parent *Budget
	// Pool, if set, is the memory that the streams share with other connections.
	Pool *connmem.Pool

	limit, used atomic.Int64
}

// SetLimit sets the limit in bytes. Lowering it takes nothing back.
func (b *Budget) SetLimit(bytes int64) { b.limit.Store(bytes) }

// Used returns the bytes that are reserved.
func (b *Budget) Used() int64 { return b.used.Load() }

// HasRoom reports whether a new stream would be admitted.
func (b *Budget) HasRoom() bool {
	if b == nil {
		return true
	}
	return b.Used()+Cost <= b.limit.Load() && b.Pool.StreamRoom() >= Cost && b.Parent.HasRoom()
}

// admit reserves the Cost of a new stream until leave is called.
func (b *Budget) admit() bool {
	if b == nil {
		return true
	}
	if b.used.Add(Cost) <= b.limit.Load() && b.Pool.ReserveStream(Cost) {
		if b.Parent.admit() {
			return true
		}
		b.Pool.Release(Cost)
	}
	b.used.Add(-Cost)
	return false
}

func (b *Budget) leave() {
	for ; b != nil; b = b.Parent {
		b.used.Add(-Cost)
		b.Pool.Release(Cost)
	}
}

// grow reserves bytes that only make a stream faster. They come from the first half of the budget,
// so that transfers cannot keep new streams out.
func (b *Budget) grow(n int64) bool {
	b.charge(n)
	for each := b; each != nil; each = each.Parent {
		if each.Used() > each.limit.Load()/2 || each.Pool.Spare() < 0 {
			b.charge(-n)
			return false
		}
	}
	return true
}

// charge records that buffers have grown by n bytes, or shrunk if n is negative.
func (b *Budget) charge(n int64) {
	for ; b != nil; b = b.Parent {
		b.used.Add(n)
		b.Pool.Charge(n)
	}
}
