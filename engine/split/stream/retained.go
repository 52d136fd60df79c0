package stream

import (
	"time"

	"sheaf/engine/split/retained"
)

// maxLead is how many unsent bytes may lie before the end of a retained message for which another stream waits. One
// connection's backlog would otherwise hold up the others.
const maxLead = InitialWindow

// Retain records that a retained message begins at start, and shows its topic before end. Both count like
// [Stream.Written], and may lie ahead of it. The message enters a frame after the other streams' messages on that topic that have arrived
// earlier, which changes no frame's time.
func (s *Stream) Retain(topic retained.Topic, start, end int64, arrivedAt time.Duration) {
	if s.detached || end-s.out.sentBytes() > maxLead {
		return
	}
	s.retainedEnd = end
	s.session.retained.Add(retained.Message[*Stream]{Conn: s, Topic: topic, Start: start, End: end, ArrivedAt: arrivedAt})
}

// inRetainedOrder returns the stream that may send when it is the turn of s, and the most bytes that it may send.
// Each round of the loop moves to a message that has arrived earlier, so it ends.
func (s *Stream) inRetainedOrder() (_ *Stream, size int) {
	for s.retainedEnd > 0 && s.out.next > 0 {
		m, leader := s.session.retained.Blocked(s)
		if m == nil {
			break
		}
		if before := m.Start - s.out.sentBytes(); before > 0 {
			return s, int(min(before, MaxSegment))
		}

		// A SYN is never sent out of turn, and the leader's bytes may still be waiting for credit.
		if l := leader.Conn; l.out.next == 0 || l.Unsent() == 0 {
			break
		}
		s = leader.Conn
	}
	return s, MaxSegment
}

// passRetained is [retained.Log.Pass] for the stream's first n bytes.
func (s *Stream) passRetained(n int64) (areSuperseded bool) {
	if s.retainedEnd == 0 {
		return false
	}
	if n >= s.retainedEnd {
		s.retainedEnd = 0
	}
	return s.session.retained.Pass(s, n)
}

// IsSuperseded reports whether the retained messages in the last segment with bytes need not keep their place in the
// frame, because later ones on their topics follow.
func (ss *Session) IsSuperseded() bool { return ss.isSuperseded }

// sentBytes returns how many bytes have been put into frames.
func (h *sendHalf) sentBytes() int64 { return min(max(h.next-1, 0), h.written) }
