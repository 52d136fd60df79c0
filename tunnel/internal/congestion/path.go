// Package congestion measures a network path from the packets that were sent on it and
// their acknowledgements. It has no clock, goroutine or lock.
//
// quic-go has estimates of its own, but it forgets a packet when it retransmits it. On a
// path that is slower than it expects it therefore takes no samples, just when they matter.
package congestion

import "time"

// Path is a snapshot of what is known about the path to a peer. A zero field is unknown.
type Path struct {
	// RTT is the smoothed round-trip time. It and the three fields below are defined in
	// RFC 9002 section 5.
	RTT       time.Duration
	MinRTT    time.Duration
	LatestRTT time.Duration
	RTTVar    time.Duration

	// Rate is the estimated capacity towards the peer, in bytes per second.
	Rate int
	// Loss is the fraction of recently sent packets that were lost, outages excluded.
	Loss float64
	// InFlight is the number of bytes that were sent and are neither acknowledged nor lost.
	InFlight int
	// Window is how many bytes in flight fill the path without building a queue. A sender
	// that stays below it can still reorder its backlog.
	Window int
	// Pace is the rate at which a sender should fill the window, in bytes per second.
	Pace int
	// Silent reports that the peer has stopped answering. Its lanes stay open.
	Silent bool
	// Policed reports that the path has lately dropped whatever exceeded a rate. Rate is then at most Pace.
	Policed bool
	// Receiving reports that large packets are arriving from the peer. Its answers may wait behind them.
	Receiving bool
	// Repairing reports that a lost or overdue part of a transfer holds up the lane, in either direction.
	Repairing bool
}

const (
	// initialTimeout applies before the first sample (RFC 9002 section 6.2.2).
	initialTimeout = time.Second
	// maxAckDelay is how long a peer may delay an acknowledgement (RFC 9000 section 18.2).
	maxAckDelay = 25 * time.Millisecond
	// MaxReceiptInterval is how long a peer may delay a receipt (SPEC.md section 18.2).
	MaxReceiptInterval = 100 * time.Millisecond
)

// Timeout returns how long the acknowledgement of a small packet may take: the probe
// timeout of RFC 9002 section 6.2.1.
func (p Path) Timeout() time.Duration {
	if p.RTT == 0 {
		return initialTimeout
	}
	return p.RTT + max(4*p.RTTVar, time.Millisecond) + maxAckDelay
}

// TransmitTime returns how long the given number of bytes occupy the link, or 0 if the
// rate is unknown.
func (p Path) TransmitTime(bytes int) time.Duration {
	if p.Rate == 0 {
		return 0
	}
	return time.Duration(bytes) * time.Second / time.Duration(p.Rate)
}

// ReceiptInterval returns the least time between the acknowledgements of a transfer. Four per
// round trip keep the sender's window moving, and need little of the return path. If they still
// fill it, the queue that exceeds the sender's own slows them down.
func (p Path) ReceiptInterval() time.Duration {
	rtt := max(p.RTT, p.LatestRTT)
	return min(max(rtt/4, rtt-p.MinRTT-targetDelay, time.Millisecond), MaxReceiptInterval)
}
