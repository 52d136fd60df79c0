package stream

import "time"

// The protocol has no flag for a sender's backlog, so the receiver infers one from the segment sizes.
// A sender with a backlog cuts its segments off at MaxSegment, or at the end of its credit.
// If its send buffer is the limit instead, it flushes.
// A message can also have such a size by chance, so the signs expire.

// Arrivals describes the bytes that the peer has sent.
type Arrivals struct {
	Bytes   uint64
	Flushes uint64 // Flushes counts the peer's calls of [Session.Flush].
	// FlushedAt is when the last of those calls arrived, or 0.
	FlushedAt time.Duration
	// CutAt is when a cut-off segment last arrived, or when bytes were last read from a stream whose latest segment was
	// cut off. It is 0 if no segment has been cut off.
	CutAt time.Duration
}

// Arrivals returns what the peer has sent so far.
func (ss *Session) Arrivals() Arrivals { return ss.arrivals }

// noteArrival records a segment that has brought new bytes, and whether its size suggests a backlog.
func (s *Stream) noteArrival(now time.Duration, size int) {
	received := s.in.next - 1
	s.in.isCut = size >= MaxSegment || received%creditUnit == 0
	s.session.arrivals.Bytes += uint64(size)
	s.noteMovement(now)
}

func (s *Stream) noteMovement(now time.Duration) {
	if s.in.isCut {
		s.session.arrivals.CutAt = now
	}
}

// PeerHasMore reports whether the peer probably has a backlog for the stream, because its last segment was cut off.
// That sign expires once all bytes have been read, and the peer has been heard at least
// backlogTimeout after [Arrivals.CutAt].
func (s *Stream) PeerHasMore(backlogTimeout time.Duration) bool {
	isDisproved := s.in.data.len() == 0 && s.session.LastHeard() >= s.session.arrivals.CutAt+backlogTimeout
	return s.in.isCut && !s.PeerClosed() && !isDisproved
}
