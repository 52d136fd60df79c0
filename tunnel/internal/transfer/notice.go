package transfer

import (
	"time"

	"sheaf/tunnel/internal/congestion"
)

const (
	// quietTime is how long a transfer may stand still before the reader gets a notice. It is half of a lane's
	// default stall time. A lane waits for at least twice quietTrips round trips.
	quietTime  = time.Second
	quietTrips = 4
	// A chunk of more than largeChunk bytes doubles quietTime, because it sets Path.Receiving at the reader.
	largeChunk = maxChunk * 3 / 4
)

// A notice repeats one byte of the last chunk on the QUIC stream when a transfer stands still, because of its
// pacing or of losses that no later chunk reveals. The reader sees a gap until all bytes before that one have
// arrived. Without the gap, it would see an idle path, and conclude that the writer's lane has stalled.
//
// Unlike a [marker], a notice is reliable and gets no receipt.
type notice struct {
	end int64     // end is the end of the chunk from which the last notice took its byte.
	due time.Time // due is when the next one is sent, unless the reader still has the gap.
}

// postpone records that a chunk of this size has arrived, or with a size of 0 that a transfer has begun.
func (n *notice) postpone(now time.Time, size int) {
	wait := quietTime
	if size > largeChunk {
		wait *= 2
	}
	if at := now.Add(wait); at.After(n.due) {
		n.due = at
	}
}

// covers reports whether the last notice leaves the reader with a gap among these chunks.
func (n *notice) covers(chunks []chunk) bool { return len(chunks) > 0 && chunks[0].from < n.end }

// dueAt returns when the chunks need a notice. It reports false if they need none.
func (n *notice) dueAt(chunks []chunk, p congestion.Path) (_ time.Time, ok bool) {
	return n.due.Add(max(quietTrips*p.MinRTT-quietTime, 0)), len(chunks) > 0 && !n.covers(chunks)
}

// take returns the byte of a notice if one is due, and counts it as sent.
func (n *notice) take(now time.Time, chunks []chunk, p congestion.Path) (_ span, ok bool) {
	if at, ok := n.dueAt(chunks, p); !ok || now.Before(at) {
		return span{}, false
	}
	last := &chunks[len(chunks)-1]
	n.end = last.to
	offset, ok := last.takeSpareByte()
	if !ok {
		offset = last.to - 1 // No marker will use this byte again.
	}
	return span{offset, offset + 1}, true
}
