package stream

import (
	"slices"

	"sheaf/engine/aggregate/model"
)

// maxJoined is the largest payload of a joined segment, which replaces several full ones. It takes about 2 ms of the
// slowest link that counts as fast.
const maxJoined = 16 * MaxSegment

// MinJoinedMessage is the size of the smallest messages that take no more bytes on the link in joined segments.
const MinJoinedMessage = 2 * MaxSegment

// SetMayJoin says whether a transfer may be sent in segments of several times [MaxSegment], which saves most of the
// codec's CPU time at both ends. It applies until the epoch ends.
func (ss *Session) SetMayJoin(may bool) { ss.mayJoin = may }

// KeepApart prevents joined segments until the next n bytes to be written have been sent.
func (s *Stream) KeepApart(n int) { s.out.apartUntil = s.out.written + int64(n) }

// joinedSize returns the most bytes that the stream's next segment may have, given the limit for an ordinary one.
func (ss *Session) joinedSize(s *Stream, size int) int {
	// Streams that wait together may carry a fan-out, whose copies should share a frame. The order of retained
	// messages is decided for one ordinary segment at a time.
	isAlone := !ss.fresh.hasOthers(&s.waiting) && !ss.backlogged.hasOthers(&s.waiting)
	isTransfer := s.Unsent() >= 2*MaxSegment && s.out.sentBytes() >= s.out.apartUntil
	if !ss.mayJoin || !isTransfer || !isAlone || s.retainedEnd > 0 {
		return size
	}

	// Every piece must look random, because the codec gains more on small pieces of other bytes.
	waiting := s.out.waiting()
	joined := 0
	for piece := range slices.Chunk(waiting[:min(len(waiting), maxJoined)], MaxSegment) {
		if len(piece) < MaxSegment || !model.Noise(piece) {
			break
		}
		joined += MaxSegment
	}
	return max(joined, size)
}
