package stream

// A lostReport lists the connections that ended with an earlier session. If the peer crashed, it no
// longer knows them, and a host that only listens would wait on one for ever. The list holds at most
// maxAccepted connections. The hosts of further ones notice when they next send.
type lostReport struct {
	keys  []Key
	sent  int    // sent counts the keys that have been put into frames.
	frame uint64 // frame is the last of those frames.
}

func (r *lostReport) add(key Key) {
	if len(r.keys) < maxAccepted {
		r.keys = append(r.keys, key)
	}
}

func (r *lostReport) pending() bool { return r.sent < len(r.keys) }

// next returns a key for the given frame, if one is pending.
func (r *lostReport) next(frame uint64) (key Key, ok bool) {
	if !r.pending() {
		return Key{}, false
	}
	key = r.keys[r.sent]
	r.sent++
	r.frame = frame
	return key, true
}

// heard frees the list once the peer has decoded all of it.
func (r *lostReport) heard(frames uint64) {
	if !r.pending() && frames >= r.frame {
		*r = lostReport{}
	}
}

// resume makes the whole list pending again.
func (r *lostReport) resume() { r.sent = 0 }

// openAtPeer reports whether the peer's host may have a connection on which it still expects bytes.
func (s *Stream) openAtPeer() bool {
	known := s.out.unsent > 0 || !s.opener
	return known && !s.in.rst && !(s.out.fin && s.out.acked == s.out.end())
}
