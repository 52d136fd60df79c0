package replay

import "time"

// A host retransmits a segment that the gateways hold for longer than its retransmission timeout. A
// capture of a link without the tunnel has no such copies. Replay therefore estimates them for
// exchanges, and adds their cost to the link without making packets for them.

// A retransmission and the D-SACK that answers it add resentBytes to frames that are sent anyway. A
// frame with any of them grows by a further resentFrameBytes. Both were fitted to 100 and 1,000 idle
// MQTT clients on Linux with the metered profile.
const (
	resentBytes      = 3
	resentFrameBytes = 13
)

// resentPacket is the size of a thin datagram with only a retransmission or only its D-SACK.
const resentPacket = 55

// minTimeout is the minimum margin that Linux adds to the round trip for its retransmission timeout.
const minTimeout = 200 * time.Millisecond

// A tcpSender models how a host's TCP reacts to the gateways' delay.
type tcpSender struct {
	seq             uint32        // seq is the sequence number of its last payload.
	awaits          bool          // awaits is set if that payload has crossed the link, and has not been answered.
	waited          time.Duration // waited is how long it waited for its frame.
	smooth, scatter time.Duration // These are SRTT and RTTVAR of RFC 6298.
}

// answered records an answer that has waited for the given time. It returns how many retransmissions
// the host has sent meanwhile.
func (s *tcpSender) answered(waited time.Duration) (copies uint64) {
	if !s.awaits {
		return 0
	}
	delay := s.waited + waited
	// The first retransmission is a tail loss probe (RFC 8985), after which the timeout starts again.
	timeout := s.smooth + max(minTimeout, 4*s.scatter)
	for at := min(2*s.smooth+minTimeout, timeout); at < delay; at, timeout = at+timeout, 2*timeout {
		copies++
	}
	s.scatter += ((delay - s.smooth).Abs() - s.scatter) / 4
	s.smooth += (delay - s.smooth) / 8
	s.awaits = false
	return copies
}

// resent counts the retransmissions that were estimated, found in the capture, and added to the link.
type resent struct{ estimated, captured, charged uint64 }

// charges reports whether estimated retransmissions are added to the link. They are not if the capture
// itself has a quarter as many, because it was then taken behind gateways.
func (r *resent) charges(copies uint64) bool {
	r.estimated += copies
	if copies == 0 || 4*r.captured >= r.estimated {
		return false
	}
	r.charged += copies
	return true
}

// resend counts the retransmissions that the wait for a frame has caused, and returns by how many bytes
// they enlarge that frame. If the frame holds only an acknowledgement, the retransmissions have no frame
// to share, and need datagrams of their own.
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
