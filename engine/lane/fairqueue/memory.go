package fairqueue

import "slices"

// These are the sizes of a Packet and a flow in bytes, with their entries in the queue's tables.
const (
	packetBytes = 96
	flowBytes   = 96
)

// Memory returns the bytes that queued, borrowed and free packets and their flows occupy. It takes
// no lock.
func (q *Queue) Memory() int { return int(q.memory.Load()) }

// Trim releases the free packets that have not been needed since the last call, so that one burst
// does not occupy memory for ever. It signals Ready if it has released any.
func (q *Queue) Trim() {
	q.mu.Lock()
	defer q.mu.Unlock()
	const kept = 16 // Sparse traffic should not allocate either.
	if q.unused > kept {
		q.release(q.unused - kept)
		q.signal()
	}
	q.unused = len(q.freePackets)
}

// Release releases all free packets and flows.
func (q *Queue) Release() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.release(len(q.freePackets))
	q.unused = 0
}

// release drops the n oldest free packets, and the free flows that the others cannot need.
func (q *Queue) release(n int) {
	for _, p := range q.freePackets[:n] {
		q.discard(p)
	}
	q.freePackets = slices.Clone(q.freePackets[n:])
	for q.freeFlows.len > len(q.freePackets) {
		q.freeFlows.remove(q.freeFlows.front)
		q.memory.Add(-flowBytes)
	}
}

func (q *Queue) discard(p *Packet) { q.memory.Add(-int64(packetBytes + cap(p.Data))) }
