package stream

// Follow delays the stream's bytes until leader, an earlier stream of this end, has sent everything that it has now.
// The order also holds if both are resent in a new epoch. The two streams may still share a frame.
func (s *Stream) Follow(leader *Stream) {
	if !s.detached {
		s.leader = leader
		s.leaderEnd = leader.out.end()
		s.skipFinishedLeaders()
	}
}

// skipFinishedLeaders replaces a leader that has nothing left to send by its own leader.
// The peer may have reset it while its bytes were still waiting for that earlier stream.
func (s *Stream) skipFinishedLeaders() {
	for s.leader != nil && (s.leader.detached || s.leader.out.acked >= s.leaderEnd) {
		s.leaderEnd = s.leader.leaderEnd
		s.leader = s.leader.leader
	}
}

// LeadProgress returns a number that changes while the peer acknowledges the bytes that the stream follows.
func (s *Stream) LeadProgress() (progress int64) {
	s.skipFinishedLeaders()
	for leader := s.leader; leader != nil; leader = leader.leader {
		progress += leader.Acknowledged()
		leader.skipFinishedLeaders()
	}
	return progress
}

// sender returns the stream that sends when it is the turn of s, and the most bytes that its segment may have.
func (s *Stream) sender() (_ *Stream, size int) {
	s, size = s.ahead().inRetainedOrder()
	if ahead := s.ahead(); ahead != s {
		return ahead, MaxSegment
	}
	return s, size
}

// ahead returns the stream that may send in place of s. That is s itself, unless its bytes must wait for
// those of a leader. A SYN is never sent out of turn, because the peer relies on the order of SYNs.
func (s *Stream) ahead() *Stream {
	for s.leader != nil && s.out.next > 0 && s.out.next < s.out.end() {
		s.skipFinishedLeaders()
		leader := s.leader
		if leader == nil || leader.out.next == 0 || leader.out.next >= s.leaderEnd {
			break
		}
		s = leader
	}
	return s
}

// Compare orders two accepted streams of a session by when the peer opened them.
func (s *Stream) Compare(other *Stream) int { return int(int32(s.serial - other.serial)) }
