package stream

// Follow makes the stream's bytes leave after everything that an earlier stream of this end has to
// send now, also when both are resent in a new epoch. They may still share a frame.
func (s *Stream) Follow(leader *Stream) {
	if !s.detached && !leader.detached {
		s.leader, s.leaderEnd = leader, leader.out.end()
	}
}

// ahead returns the stream that sends in the turn of s. That is s itself, unless it has bytes that
// must follow those of another. A SYN is never sent out of turn, because the peer relies on their order.
func (s *Stream) ahead() *Stream {
	for s.leader != nil && s.out.next > 0 && s.out.next < s.out.end() {
		leader := s.leader
		if leader.detached || leader.out.acked >= s.leaderEnd {
			s.leader = nil
			break
		}
		if leader.out.next == 0 || leader.out.next >= s.leaderEnd {
			break
		}
		s = leader
	}
	return s
}

// Compare orders two accepted streams of a session by when the peer opened them.
func (s *Stream) Compare(other *Stream) int { return int(int32(s.serial - other.serial)) }
