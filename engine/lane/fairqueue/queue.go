package fairqueue

import (
	"cmp"
	"hash/maphash"
	"math"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/parsers/ip"
)

const (
	// quantum is how many bytes a flow may send per round (RFC 8290 section 5.2.4).
	quantum = 1514
	// maxSparsePacket is the largest packet that may enter a full link. A transfer that
	// only just fills the link has no backlog, and differs from a sparse flow only by size.
	maxSparsePacket = 576
	// retainBytes covers TCP's initial window (RFC 6928), and retainTime is its maximum
	// segment lifetime (RFC 9293 section 3.4.2).
	retainBytes = 16 << 10
	retainTime  = 2 * time.Minute
	// A full queue frees an extra 1/shedDivisor of its limit, which spreads the cost of the search over many packets.
	shedDivisor = 16
	// At most maxFree flows and packets are kept for reuse, with buffers of at most
	// maxFreeSize bytes.
	maxFree     = 4096
	maxFreeSize = 2048
)

// A Queue is safe for concurrent use. It does not allocate in the steady state.
type Queue struct {
	limit  int
	minAge time.Duration
	seed   maphash.Seed // seed keeps a host from choosing to collide with another's flow.
	ready  chan struct{}
	memory atomic.Int64

	keepsWhole atomic.Bool

	mu     sync.Mutex
	maxAge time.Duration
	flows  map[uint16]*flow
	// Each flow is in one of these lists, which RFC 8290 calls "new" and "old".
	sparse, backlogged flowList
	bytes              int
	serial             uint64
	suspended          time.Duration // suspended is the highest argument of SetSuspended.

	freeFlows   flowList
	freePackets []*Packet
	unused      int // unused is the lowest length of freePackets since the last Trim.

	dropped, droppedBytes uint64
	droppedFrom           netip.Addr
	droppedAt             time.Duration
}

// New returns a queue that holds up to limit bytes, or a single packet of any size.
func New(limit int, maxAge time.Duration) *Queue {
	return &Queue{
		limit: limit, minAge: maxAge, maxAge: maxAge, seed: maphash.MakeSeed(),
		ready: make(chan struct{}, 1), flows: make(map[uint16]*flow),
	}
}

// SetMaxAge adapts the maximum age to the path. It never falls below that given to New.
func (q *Queue) SetMaxAge(age time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.maxAge = max(q.minAge, age)
}

// DropStale drops the packets that are not TCP, and have waited for more than twice the maximum age.
// The queue otherwise judges a packet only when its flow is next used, by which time the maximum age may have risen.
func (q *Queue) DropStale(now time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.dropPerishable(now - 2*q.maxAge)
}

// SetSuspended records the total time for which the caller's clock has stood still. If that has grown by more than the
// maximum age, the packets that are not TCP are dropped.
func (q *Queue) SetSuspended(total time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if total-q.suspended > q.maxAge {
		q.dropPerishable(math.MaxInt64)
	}
	q.suspended = max(q.suspended, total)
}

// dropPerishable drops the packets that are not TCP, and were queued before the given time.
func (q *Queue) dropPerishable(before time.Duration) {
	for f := range q.allFlows {
		for f.head != nil && f.head.tcp == nil && f.head.At < before {
			q.drop(q.pop(f))
		}
	}
}

// MinAge returns the maximum age that was given to New.
func (q *Queue) MinAge() time.Duration { return q.minAge }

// Ready receives a token after each Put.
func (q *Queue) Ready() <-chan struct{} { return q.ready }

// Put copies packets into the queue.
func (q *Queue) Put(now time.Duration, packets ...[]byte) {
	q.mu.Lock()
	for _, data := range packets {
		q.put(q.newPacket(now, data))
	}
	q.mu.Unlock()
	q.signal()
}

func (q *Queue) signal() {
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

func (q *Queue) put(p *Packet) {
	f := q.flowOf(p)
	q.expire(p.At, f)
	if original := f.originalOf(p, q.minAge); original != nil {
		original.At = p.At
		q.drop(p)
		return
	}
	if q.bytes+p.size() > q.limit {
		q.shed(max(q.limit-q.limit/shedDivisor-p.size(), 0))
	}
	// In addition to RFC 8290, an emptied flow stays sparse until it has used its quantum.
	// Otherwise a message would lose its priority to the ACK just before it.
	if f.head == nil && f.list != &q.sparse && p.size() <= f.deficit {
		q.sparse.pushBack(f)
	}
	f.push(p)
	q.bytes += p.size()
}

// Take removes the packets that are next in line, until their size reaches budget. With
// sparseOnly it takes only small packets of sparse flows. It returns the packets in order of
// arrival, which the encoder predicts best, and reuses the array of buf.
func (q *Queue) Take(buf []*Packet, now time.Duration, budget int, sparseOnly bool) []*Packet {
	buf = buf[:0]
	q.mu.Lock()
	for budget > 0 {
		p := q.next(now, sparseOnly)
		if p == nil {
			break
		}
		buf = append(buf, p)
		budget -= p.size()
	}
	q.mu.Unlock()

	// The segments of a super-segment that the queue has split share its serial.
	slices.SortStableFunc(buf, func(a, b *Packet) int { return cmp.Compare(a.serial, b.serial) })
	return buf
}

// next dequeues one packet as in RFC 8290 section 4.2, or returns nil.
func (q *Queue) next(now time.Duration, sparseOnly bool) *Packet {
	for {
		f := q.sparse.front
		if f == nil && !sparseOnly {
			f = q.backlogged.front
		}
		if f == nil {
			return nil
		}
		q.expire(now, f)
		switch {
		case f.head == nil && f.list == &q.sparse:
			q.backlogged.pushBack(f) // It gets no new quantum before the others have had a turn.
		case f.head == nil:
			q.forget(f)
		case sparseOnly && len(f.head.Data) > maxSparsePacket:
			q.backlogged.pushBack(f)
		case f.head.isWhole() && !q.keepsWhole.Load():
			q.splitHead(f)
		case f.deficit < f.head.size():
			f.deficit += quantum
			q.backlogged.pushBack(f)
		default:
			f.deficit -= f.head.size()
			return q.pop(f)
		}
	}
}

// Recycle gives back the packets that Take returned.
func (q *Queue) Recycle(packets []*Packet) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, p := range packets {
		q.free(p)
	}
	clear(packets)
}

// Clear drops all queued packets.
func (q *Queue) Clear() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.shed(0)
}

// Bytes returns the size of the queued packets.
func (q *Queue) Bytes() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.bytes
}

// Drops returns how many packets and bytes have been dropped.
func (q *Queue) Drops() (packets, bytes uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.dropped, q.droppedBytes
}

// LastDrop returns the source of the last packet that was dropped, and when it had arrived.
func (q *Queue) LastDrop() (from netip.Addr, at time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.droppedFrom, q.droppedAt
}

// expire drops the packets at the head of f that are too old.
func (q *Queue) expire(now time.Duration, f *flow) {
	for f.head != nil {
		age := now - f.head.At
		if age <= q.maxAge || (age <= retainTime && f.bytes <= retainBytes && established(f.head.tcp)) {
			return
		}

		hasBytesToRetain := f.head.isWhole() && age <= retainTime && f.bytes-f.head.size() < retainBytes
		if hasBytesToRetain {
			q.splitHead(f)
		} else {
			q.drop(q.pop(f))
		}
	}
}

// shed drops from the heads of the largest flows until at most goal bytes are queued.
// Each pass cuts flows down to half the size of the largest (RFC 8290 section 4.1).
func (q *Queue) shed(goal int) {
	for q.bytes > goal {
		largest := 0
		for f := range q.allFlows {
			largest = max(largest, f.bytes)
		}
		for f := range q.allFlows {
			for f.bytes > largest/2 && q.bytes > goal {
				q.drop(q.pop(f))
			}
		}
	}
}

func (q *Queue) allFlows(yield func(*flow) bool) {
	for _, f := range [...]*flow{q.backlogged.front, q.sparse.front} {
		for ; f != nil; f = f.next {
			if !yield(f) {
				return
			}
		}
	}
}

// flowOf returns a packet's flow. The 16-bit key bounds the number of flows.
func (q *Queue) flowOf(p *Packet) *flow {
	key := uint16(p.hash)
	f := q.flows[key]
	if f == nil {
		f = q.freeFlows.back
		if f == nil {
			f = new(flow)
			q.memory.Add(flowBytes)
		}
		f.key = key
		f.deficit = quantum
		q.flows[key] = f
		q.sparse.pushBack(f)
	}
	return f
}

func (q *Queue) forget(f *flow) {
	delete(q.flows, f.key)
	f.list.remove(f)
	if q.freeFlows.len < maxFree {
		q.freeFlows.pushBack(f)
	} else {
		q.memory.Add(-flowBytes)
	}
}

func (q *Queue) newPacket(now time.Duration, data []byte) *Packet {
	p := q.emptyPacket(len(data))
	p.Data = append(p.Data, data...)
	q.register(now, p)
	return p
}

// emptyPacket returns a packet with room for size bytes.
func (q *Queue) emptyPacket(size int) (p *Packet) {
	if n := len(q.freePackets); n > 0 {
		p = q.freePackets[n-1]
		q.freePackets = slices.Delete(q.freePackets, n-1, n)
		q.unused = min(q.unused, n-1)
	} else {
		p = new(Packet)
		q.memory.Add(packetBytes)
	}

	had := cap(p.Data)
	p.Data = slices.Grow(p.Data[:0], size)
	if cap(p.Data) > had {
		q.memory.Add(int64(cap(p.Data) - had))
	}
	return p
}

// register completes a packet that has just arrived.
func (q *Queue) register(now time.Duration, p *Packet) {
	q.serial++
	p.At = now
	p.serial = q.serial
	p.classify(q.seed)
}

func (q *Queue) pop(f *flow) *Packet {
	q.bytes -= f.head.size()
	return f.pop()
}

func (q *Queue) drop(p *Packet) {
	var h ip.Header
	_ = h.Parse(p.Data) // Only the addresses have to be valid.
	q.droppedFrom = h.Src()
	q.droppedAt = p.At
	count := p.Count()
	q.dropped += uint64(count.Packets)
	q.droppedBytes += uint64(count.Bytes)
	q.free(p)
}

func (q *Queue) free(p *Packet) {
	switch {
	case p.isWhole():
		q.freeLargePacket(p)
	case len(q.freePackets) < maxFree && cap(p.Data) <= maxFreeSize:
		q.freePackets = append(q.freePackets, p)
	default:
		q.discard(p)
	}
}
