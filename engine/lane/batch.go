package lane

import "time"

// A Batch groups the packets of one read by lane, so that each lane is locked and
// woken only once. The zero value is empty. It is not safe for concurrent use, and a
// lane may be in only one Batch at a time.
type Batch struct {
	lanes []*Lane
}

// Add stages a packet for a lane. The packet is borrowed until Flush returns.
func (b *Batch) Add(l *Lane, packet []byte) {
	if len(l.staged) == 0 {
		b.lanes = append(b.lanes, l)
	}
	l.staged = append(l.staged, packet)
}

// Flush enqueues the staged packets and empties the batch.
func (b *Batch) Flush(now time.Duration) {
	for _, l := range b.lanes {
		l.Enqueue(now, l.staged...)
		l.staged = l.staged[:0]
	}
	clear(b.lanes)
	b.lanes = b.lanes[:0]
}
