package stream

import (
	"sync/atomic"

	"sheaf/internal/base/connmem"
)

// A Budget bounds the bytes that streams may buffer. It counts their reservations, which are usually far larger than
// the bytes that they hold. It is safe for concurrent use.
type Budget struct {
	// Parent, if set, is charged as well. A peer's budget has that of the gateway as its parent.
	Parent *Budget
	// Pool, if set, is the memory that the streams share with other connections.
	Pool *connmem.Pool

	limit, used atomic.Int64
}

// SetLimit sets the limit in bytes. A lower limit does not revoke existing reservations.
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

// grow reserves n more bytes for a larger window or send buffer. It fails if that would use more than half of the
// budget, or more than the pool can spare, so that large transfers leave room for new streams.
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
