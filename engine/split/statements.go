package split

import (
	"time"

	"sheaf/engine/split/estimate"
	"sheaf/engine/split/stream"
)

// A statementExchange sends the statements of this end's tally to the peer, and applies the peer's.
// The peer's lock guards it.
type statementExchange struct {
	tally     *estimate.Tally
	frame     uint64 // frame is the number of the last frame that is known to leave.
	flushedAt time.Duration
}

// leavesAnyway records that the lane asks for segments although none is due, which it does only for a frame that it
// must send. If it has just sent a full frame, it asks once more without that need.
func (e *statementExchange) leavesAnyway(now time.Duration, frame uint64) {
	if now != e.flushedAt {
		e.frame = frame
	}
}

// flushed records that a frame of some size has been sent.
func (e *statementExchange) flushed(now time.Duration, size int) {
	e.flushedAt = now
	e.tally.Flushed(size)
}

// append appends a segment with this end's statement, if one is due.
// A statement is only added to a frame that leaves anyway, so it never costs a datagram.
func (e *statementExchange) append(dst []byte, frame uint64) []byte {
	if frame != e.frame {
		return dst
	}
	s, due := e.tally.Statement()
	if !due {
		return dst
	}
	return stream.AppendStatement(dst, s)
}

// take reports whether a segment is the peer's statement, and applies it if so.
func (e *statementExchange) take(now time.Duration, g *stream.Segment) bool {
	s, ok := g.Statement()
	if !ok {
		return false
	}
	e.tally.Receive(now, s)
	return true
}
