package stream

import "time"

// No segment says that its sender has a backlog, but its size shows that. A sender cuts a segment off at
// MaxSegment, and at the end of its credit. If it lacks the memory instead, it flushes. These signs are the same
// in all wire versions. A message can also have such a size by chance, so they count only for a while.

// Arrivals describes the bytes that the peer has sent.
type Arrivals struct {
	Bytes   uint64
	Flushes uint64 // Flushes counts the peer's calls of [Session.Flush].
	// CutAt is when a segment that was cut off last arrived, or was last read from. It is 0 before the first.
	CutAt time.Duration
}

// Arrivals returns what the peer has sent so far.
func (ss *Session) Arrivals() Arrivals { return ss.arrivals }

// noteArrival follows a segment that has brought the stream's last bytes.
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

// PeerHasMore reports whether the peer probably has a backlog for the stream. That is disproved if all bytes
// have been read, and the peer was still heard patience after the last backlog of any stream moved.
func (s *Stream) PeerHasMore(patience time.Duration) bool {
	isDisproved := s.in.data.len() == 0 && s.session.LastHeard() >= s.session.arrivals.CutAt+patience
	return s.in.isCut && !s.PeerClosed() && !isDisproved
}
