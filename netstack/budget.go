//go:build !slim

package netstack

import (
	"errors"
	"math/bits"
	"net/netip"
	"sync"
	"sync/atomic"

	"sheaf/parsers/ip"
)

// What is counted, in bytes; TestMemoryOfStalledConnections holds it to what Go says.
const (
	// minShare is the least share.
	minShare = 8 << 10
	// minReceive is the least receive buffer: its window has room for two whole segments.
	minReceive = 8 << 10
	// The floors are what the directions hold then, with the write or segment that passes it.
	floorOut = minShare + 6<<10
	floorIn  = 2*minReceive + 6<<10
	// connectionCost is what a connection needs to move at all: its state and goroutines, and
	// for each direction the floor and a small chunk.
	connectionCost = 22<<10 + floorOut + floorIn + 6<<10
	// tlsCost is what crypto/tls adds: keys, deeper stacks, and a record that is not whole.
	tlsCost = 48 << 10
	// closedCost is what stays of a connection that is closed until TIME-WAIT is over.
	closedCost = 6 << 10
	// sessionCost is that of a flow of UDP: a buffer for each direction, and what waits.
	sessionCost = 192 << 10
	// segmentCost is what gVisor has for a segment beside its bytes.
	segmentCost = 1 << 10
)

// errFull tells that the stack has no memory for another connection.
var errFull = errors.New("stack: no memory for another connection")

// A budget is the memory of a stack's connections. Each is admitted with what it needs to
// move at all, or refused. Beyond that, buffers count as they are filled, each up to a share
// of what is still spare (dynamic thresholds: Choudhury and Hahne, IEEE/ACM Transactions on
// Networking 6(2), 1998), and together up to half, so that a few cannot keep all others out.
type budget struct {
	limit    int64
	maxShare int64
	mtu      int64
	admitted atomic.Int64
	buffered atomic.Int64 // beyond the floors

	mu       sync.RWMutex // guards accounts
	accounts map[flow]*account
}

// A flow names a connection of the stack.
type flow struct{ local, remote netip.AddrPort }

// admit sets n bytes aside if there is room, until they are released.
func (b *budget) admit(n int64) bool {
	if b.admitted.Add(n)+b.buffered.Load() > b.limit {
		b.release(n)
		return false
	}
	return true
}

func (b *budget) release(n int64) { b.admitted.Add(-n) }

// room returns how many times admit would succeed for n bytes.
func (b *budget) room(n int64) int64 { return (b.limit - b.admitted.Load() - b.buffered.Load()) / n }

// spare returns what buffers may still take.
func (b *budget) spare() int64 {
	return min(b.limit/2, b.limit-b.admitted.Load()) - b.buffered.Load()
}

// share returns up to what a direction may hold. It is a power of two so that windows seldom
// change: each change costs bits on the WAN.
func (b *budget) share() int64 {
	return min(b.maxShare, 1<<(bits.Len64(uint64(max(b.spare()/16, minShare)))-1))
}

// receiveBuffer returns the size that goes with the share. What gVisor counts of packets is
// half of what they may take, in buffers of powers of two.
func (b *budget) receiveBuffer() int64 { return max(b.share()/2, minReceive) }

// tight tells that connections are to take in only what can go on at once, so that those
// which are stalled leave the spare memory to those which move.
func (b *budget) tight() bool {
	return b.buffered.Load() > b.limit/16 || b.spare() < max(b.limit/16, 4*chunkSize)
}

// takes tells whether the connection of a packet, if it has one, has room for it.
func (b *budget) takes(h *ip.Header) bool {
	if h.Proto != ip.TCP {
		return true
	}
	src, dst := h.Ports()
	b.mu.RLock()
	a := b.accounts[flow{netip.AddrPortFrom(h.Dst(), dst), netip.AddrPortFrom(h.Src(), src)}]
	b.mu.RUnlock()
	return a == nil || a.arrive(int64(len(h.Packet)))
}

func (b *budget) stats() MemoryStats {
	return MemoryStats{Limit: b.limit, Held: b.admitted.Load() + b.buffered.Load(), Share: b.share()}
}

// How many bytes go from one end of a connection to the other at a time.
const (
	chunkSize      = 32 << 10
	smallChunkSize = 2816 // while memory is tight: two segments, also as a record of TLS
)

// A chunk has bytes on their way. Only a connection that has some holds one.
type chunk struct{ bytes []byte }

var (
	chunks      = sync.Pool{New: func() any { return &chunk{make([]byte, chunkSize)} }}
	smallChunks = sync.Pool{New: func() any { return &chunk{make([]byte, smallChunkSize)} }}
)

// chunk returns one that is the caller's until put.
func (b *budget) chunk() *chunk {
	if b.tight() {
		return smallChunks.Get().(*chunk)
	}
	b.buffered.Add(chunkSize)
	return chunks.Get().(*chunk)
}

func (b *budget) put(c *chunk) {
	if len(c.bytes) == smallChunkSize {
		smallChunks.Put(c)
		return
	}
	b.buffered.Add(-chunkSize)
	chunks.Put(c)
}
