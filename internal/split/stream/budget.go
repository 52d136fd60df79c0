package stream

import "sync/atomic"

// A Budget bounds the bytes that streams may buffer. It counts what they have been promised, which
// is usually far more than they hold. It is safe for concurrent use.
type Budget struct {
	// Parent, if set, is charged as well. A peer's budget has that of the gateway as its parent.
	Parent *Budget

	limit, used atomic.Int64
}

// SetLimit sets the limit in bytes. Lowering it takes nothing back.
func (b *Budget) SetLimit(bytes int64) { b.limit.Store(bytes) }

// Used returns the bytes that are reserved.
func (b *Budget) Used() int64 { return b.used.Load() }

// admit reserves the bytes that a new stream needs.
func (b *Budget) admit(n int64) bool { return b.reserve(n, 1) }

// grow reserves bytes that only make a stream faster. They come from the first half of the budget,
// so that transfers cannot keep new streams out.
func (b *Budget) grow(n int64) bool { return b.reserve(n, 2) }

func (b *Budget) reserve(n, divisor int64) bool {
	if b == nil {
		return true
	}
	if b.used.Add(n) <= b.limit.Load()/divisor && b.Parent.reserve(n, divisor) {
		return true
	}
	b.used.Add(-n)
	return false
}

func (b *Budget) release(n int64) {
	for ; b != nil; b = b.Parent {
		b.used.Add(-n)
	}
}
