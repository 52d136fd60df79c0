package replay

import "time"

// A host sends a segment again that gateways hold for longer than its retransmission timeout, as
// they do with a ping_wait of a second. A capture of a plain link has no such copies, so those of
// exchanges are estimated: as bytes on the link, not as packets.

// A copy and the D-SACK that answers it take resentBytes in frames that go anyway, and a frame with
// any resentFrameBytes more. Fitted to 100 and 1,000 idle MQTT clients on Linux, metered.
const resentBytes, resentFrameBytes = 3, 13

// resentPacket is a thin datagram with either of the two alone.
const resentPacket = 55

// minTimeout is what Linux's retransmission timeout is at least, beyond the round trip.
const minTimeout = 200 * time.Millisecond

// A tcpSender is a host's, as far as the delay of gateways concerns it.
type tcpSender struct {
	seq             uint32        // of its last payload
	awaits          bool          // that has crossed, and nothing has come back
	waited          time.Duration // for its frame
	smooth, scatter time.Duration // SRTT and RTTVAR of RFC 6298
}

// answered returns how many copies were sent until an answer came that has waited so long itself.
func (s *tcpSender) answered(waited time.Duration) (copies uint64) {
	if !s.awaits {
		return 0
	}
	delay := s.waited + waited
	// The first is a tail loss probe (RFC 8985), behind which the timeout begins anew.
	timeout := s.smooth + max(minTimeout, 4*s.scatter)
	for at := min(2*s.smooth+minTimeout, timeout); at < delay; at, timeout = at+timeout, 2*timeout {
		copies++
	}
	s.scatter += ((delay - s.smooth).Abs() - s.scatter) / 4
	s.smooth += (delay - s.smooth) / 8
	s.awaits = false
	return copies
}

// resent counts copies.
type resent struct{ estimated, captured, charged uint64 }

// charges reports whether copies that were estimated count. They do not where the capture has a
// quarter as many itself: it was made behind gateways.
func (r *resent) charges(copies uint64) bool {
	r.estimated += copies
	if copies == 0 || 4*r.captured >= r.estimated {
		return false
	}
	r.charged += copies
	return true
}

// resend counts the copies that were sent for want of a frame, and returns by how many bytes that
// grows for them. Behind a lone acknowledgement they find no company either, and go by themselves.
func (r *Replay) resend(copies uint64, lone bool) int {
	switch {
	case !r.resent.charges(copies):
		return 0
	case lone:
		r.link.count(Up, 1, resentPacket)
		r.link.count(Down, 1, resentPacket)
		return 0
	}
	return resentFrameBytes + resentBytes*int(copies)
}
