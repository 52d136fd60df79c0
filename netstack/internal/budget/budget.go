// Package budget bounds the memory that relayed connections use together.
//
// A connection is admitted with the fixed amount that it needs to make progress, or refused.
// Beyond that amount, its buffers are charged as they fill. Each buffer may grow to a share of the
// spare memory (dynamic thresholds: Choudhury and Hahne, IEEE/ACM Transactions on Networking 6(2),
// 1998). All buffers together may use half of the limit, so that a few stalled connections cannot
// keep new ones out.
package budget

import (
	"errors"
	"math/bits"
	"sync/atomic"

	"sheaf/internal/base/connmem"
)

// These costs are in bytes. TestMemoryOfStalledConnections and TestMemoryOfStalledStreams compare them with
// Go's heap statistics.
const (
	// MinShare is the smallest value of [Budget.Share].
	MinShare = 8 << 10
	// MinReceive is the smallest receive buffer. Its window has room for two full segments.
	MinReceive = 8 << 10
	// FloorOut and FloorIn are what the send and receive buffers hold at the smallest share,
	// including the write or segment that exceeds it.
	FloorOut = MinShare + 6<<10
	FloorIn  = 2*MinReceive + 6<<10
	// RelayCost is what any relayed connection needs: its state and goroutines, and a small chunk for each direction.
	RelayCost = 22<<10 + 6<<10
	// EndpointCost is what a TCP connection of the stack adds to its relay.
	EndpointCost = FloorOut + FloorIn
	// ConnectionCost is what such a connection needs to make progress.
	ConnectionCost = RelayCost + EndpointCost
	// TLSCost is what crypto/tls adds: keys, deeper goroutine stacks and one incomplete record.
	TLSCost = 48 << 10
	// ClosedCost is what a closed connection keeps until TIME-WAIT ends.
	ClosedCost = 6 << 10
	// SessionCost covers a UDP session: its state, its two goroutines and a short queue.
	SessionCost = 32 << 10
)

// ErrFull reports that a connection could not be admitted.
var ErrFull = errors.New("stack: no memory for another connection")

// A Budget counts the memory of a set of connections. It is safe for concurrent use.
type Budget struct {
	// Pool, if set, is charged as well, and limits the budget to what other connections leave.
	// It must be set before use.
	Pool *connmem.Pool

	maxShare int64
	limit    atomic.Int64
	admitted atomic.Int64
	buffered atomic.Int64 // buffered counts only what exceeds the floors.
}

// New returns a budget of limit bytes, in which one buffer never gets more than maxShare bytes.
func New(limit, maxShare int64) *Budget {
	b := &Budget{maxShare: maxShare}
	b.SetLimit(limit)
	return b
}

// SetLimit changes the size of the budget. Lowering it takes nothing back.
func (b *Budget) SetLimit(limit int64) { b.limit.Store(limit) }

// Admit reserves n bytes until they are released, and reports whether there was room.
func (b *Budget) Admit(n int64) bool {
	if b.admitted.Add(n)+b.buffered.Load() > b.limit.Load() || !b.Pool.Reserve(n) {
		b.admitted.Add(-n)
		return false
	}
	return true
}

// Release returns bytes that Admit has reserved.
func (b *Budget) Release(n int64) {
	b.admitted.Add(-n)
	b.Pool.Release(n)
}

// Charge records that buffers have grown by n bytes, or shrunk if n is negative.
func (b *Budget) Charge(n int64) {
	b.buffered.Add(n)
	b.Pool.Charge(n)
}

// Limit returns the size of the budget, as far as the pool has room for it.
func (b *Budget) Limit() int64 {
	return min(b.limit.Load(), b.admitted.Load()+b.buffered.Load()+max(b.Pool.Room(), 0))
}

// Admitted returns the bytes that Admit has reserved.
func (b *Budget) Admitted() int64 { return b.admitted.Load() }

// Buffered returns the bytes that are charged for buffers and chunks.
func (b *Budget) Buffered() int64 { return b.buffered.Load() }

// Room returns how many times Admit would succeed for n bytes.
func (b *Budget) Room(n int64) int64 { return (b.Limit() - b.admitted.Load() - b.buffered.Load()) / n }

// spare returns how much the buffers may still grow together.
func (b *Budget) spare() int64 {
	limit := b.limit.Load()
	return min(min(limit/2, limit-b.admitted.Load())-b.buffered.Load(), b.Pool.Spare())
}

// Share returns how much one direction of a connection may hold now. It is a power of two so that
// TCP windows seldom change, because each change costs bits on the link.
func (b *Budget) Share() int64 {
	return min(b.maxShare, 1<<(bits.Len64(uint64(max(b.spare()/16, MinShare)))-1))
}

// ReceiveBuffer returns the size of a receive buffer that stays within the share. gVisor stores
// packets in buffers whose sizes are powers of two, so they can take twice what it counts.
func (b *Budget) ReceiveBuffer() int64 { return max(b.Share()/2, MinReceive) }

// Tight reports whether memory is scarce. Connections should then read only what they can send at
// once, so that stalled connections leave the spare memory to active ones.
func (b *Budget) Tight() bool {
	margin := b.Limit() / 16
	return b.buffered.Load() > margin || b.spare() < max(margin, 4*ChunkSize)
}
