package stream

import (
	"slices"
	"time"
)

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

// openAtPeer reports whether the peer's host may have a connection on which it still expects bytes. That includes a
// stream that this end has reset, because the session keeps such a stream only until the peer acknowledges the reset.
func (s *Stream) openAtPeer() bool {
	known := s.out.unsent > 0 || !s.opener
	return known && !s.out.refusal && !(s.out.fin && s.out.acked == s.out.end())
}

// OpenAtPeer returns the connections, of this session or an earlier one, that the peer's hosts may still have.
func (ss *Session) OpenAtPeer() []Key {
	keys := slices.Clone(ss.lost.keys)
	for key, s := range ss.streams {
		if s.openAtPeer() {
			keys = append(keys, key)
		}
	}
	return keys
}

// ForgetLost drops the report, because an epoch runs without split mode. The hosts may use the same ports in
// packet mode meanwhile, and a later report would reset those connections.
func (ss *Session) ForgetLost() { ss.lost = lostReport{} }

// ReportLost adds a connection that another peer has carried to the list of lost connections.
// That list is sent before any stream that is opened later.
func (ss *Session) ReportLost(now time.Duration, key Key) {
	ss.lost.add(key)
	ss.timer.add(now, 0, Delivery{Kind: Reply})
}
