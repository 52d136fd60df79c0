// Package connmem counts the memory of all connections that end in a gateway: those of its TCP/IP
// stacks, its relayed sockets and the streams of split mode.
//
// A connection reserves the fixed amount that it needs to make progress, or is refused. Larger buffers
// only make it faster, and are charged as they grow. As the pool fills, the buffers stop growing, then
// split mode takes no more connections, and finally the stacks refuse them too. No connection is ended.
package connmem

import (
	"math"
	"sync/atomic"
)

// Unlimited is a size that is never reached, and that can be multiplied a little without overflow.
const Unlimited = math.MaxInt64 / 16

// marginShare is the inverse of the part of a pool that reservations leave to the buffers, so that the
// connections of a full gateway can still transfer at speed.
const marginShare = 32

// A Pool is the memory that connections share. It is safe for concurrent use. A nil Pool has no limit
// and counts nothing.
type Pool struct {
	limit, reserved, buffered atomic.Int64
	onDemand                  atomic.Pointer[func()]
}

// OnDemand sets a function that may raise the limit. It is called before a reservation is judged, and by StreamRoom.
func (p *Pool) OnDemand(f func()) { p.onDemand.Store(&f) }

func (p *Pool) demand() {
	if p == nil {
		return
	}
	if f := p.onDemand.Load(); f != nil {
		(*f)()
	}
}

// StreamLimit returns how much of a pool of the given size may be used before it refuses streams.
func StreamLimit(size int64) int64 { return size - 2*size/marginShare }

// connectionLimit is like StreamLimit for the other connections.
func connectionLimit(size int64) int64 { return size - size/marginShare }

// weigh returns how much of the limit reservations take. They cover a connection that is stalled in both
// directions. A slow link or a host that does not read stalls only one, which needs two thirds of that.
func weigh(reserved int64) int64 { return reserved * 2 / 3 }

// SetLimit sets the size of the pool in bytes. Lowering it takes nothing back.
func (p *Pool) SetLimit(bytes int64) { p.limit.Store(bytes) }

// Used returns how much of the limit is reserved or charged.
func (p *Pool) Used() int64 { return weigh(p.reserved.Load()) + p.buffered.Load() }

// Room returns the most that Reserve would grant now. It is negative if the pool is overfull.
func (p *Pool) Room() int64 { return p.room(connectionLimit) }

// StreamRoom is like Room for ReserveStream.
func (p *Pool) StreamRoom() int64 {
	p.demand()
	return p.room(StreamLimit)
}

func (p *Pool) room(usable func(size int64) int64) int64 {
	if p == nil {
		return Unlimited
	}
	available := usable(p.limit.Load()) - p.buffered.Load()
	return available*3/2 - p.reserved.Load() // The factor is the inverse of that in weigh.
}

// Reserve takes n bytes for a new connection until they are released, and reports whether there was room.
func (p *Pool) Reserve(n int64) bool { return p.reserve(n, connectionLimit) }

// ReserveStream is like Reserve for a stream of split mode. It fails earlier, because the client can use
// packet mode instead, whereas a client that a stack refuses has no other way.
func (p *Pool) ReserveStream(n int64) bool { return p.reserve(n, StreamLimit) }

func (p *Pool) reserve(n int64, usable func(size int64) int64) bool {
	if p == nil {
		return true
	}
	p.reserved.Add(n)
	p.demand()
	if p.room(usable) < 0 {
		p.Release(n)
		return false
	}
	return true
}

// Release returns bytes that were reserved.
func (p *Pool) Release(n int64) {
	if p != nil {
		p.reserved.Add(-n)
	}
}

// Charge records that buffers have grown by n bytes, or shrunk if n is negative.
func (p *Pool) Charge(n int64) {
	if p != nil {
		p.buffered.Add(n)
	}
}

// Spare returns how much the buffers may still grow together. They get half of what the reservations
// leave, so that stalled connections cannot keep new ones out.
func (p *Pool) Spare() int64 {
	if p == nil {
		return Unlimited
	}
	return (p.limit.Load()-weigh(p.reserved.Load()))/2 - p.buffered.Load()
}
