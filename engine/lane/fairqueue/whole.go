package fairqueue

import (
	"math/bits"
	"sync"
	"time"

	"sheaf/internal/base/supersegment"
)

// SetKeepsWhole says whether Take may return super-segments. Otherwise the queue splits each one when its turn comes.
func (q *Queue) SetKeepsWhole(keeps bool) { q.keepsWhole.Store(keeps) }

// WantsWhole reports whether a super-segment would now stay whole. The queue has no use for one that exceeds what
// it drops at a time. WantsWhole takes no lock.
func (q *Queue) WantsWhole(p supersegment.Packet) bool {
	return q.keepsWhole.Load() && p.Count().Bytes <= q.limit/shedDivisor
}

// PutWhole copies a plain super-segment into the queue, where it counts as its segments.
func (q *Queue) PutWhole(now time.Duration, whole supersegment.Packet) {
	p := q.newLargePacket(len(whole.Bytes()))
	p.Data = append(p.Data[:0], whole.Bytes()...)
	p.segmentSize = uint16(whole.SegmentSize())
	p.repeatedHeaders = uint16(whole.Count().Bytes - len(p.Data))

	q.mu.Lock()
	q.register(now, p)
	q.put(p)
	q.mu.Unlock()
	q.signal()
}

// splitHead replaces the super-segment at the head of a flow by its segments, which take as much of the limit.
func (q *Queue) splitHead(f *flow) {
	head := f.pop()
	whole, _ := head.Whole()
	segmentLen := len(head.Data) - len(whole.Payload()) + whole.SegmentSize()

	for i := whole.Count().Packets - 1; i >= 0; i-- {
		p := q.emptyPacket(segmentLen)
		p.Data = whole.AppendSegment(p.Data, i)
		p.At = head.At
		p.serial = head.serial
		p.classify(q.seed)
		f.pushFront(p)
	}
	q.free(head)
}

// largePackets holds the free packets for super-segments, by the binary logarithm of their capacity. All queues share
// them, so that a lane holds none once its transfer has ended.
var largePackets [17]sync.Pool

func sizeClass(size int) int { return bits.Len(uint(size - 1)) }

// newLargePacket returns a packet with room for size bytes, and for less than twice as many.
func (q *Queue) newLargePacket(size int) *Packet {
	class := sizeClass(size)
	p, ok := largePackets[class].Get().(*Packet)
	if !ok {
		p = &Packet{Data: make([]byte, 0, 1<<class)}
	}
	q.memory.Add(int64(packetBytes + cap(p.Data)))
	return p
}

func (q *Queue) freeLargePacket(p *Packet) {
	q.discard(p)
	largePackets[sizeClass(cap(p.Data))].Put(p)
}
