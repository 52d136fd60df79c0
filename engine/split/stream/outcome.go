package stream

import "time"

// askWait is the longest that each gateway delays a client's TCP handshake, for which some devices allow only 200 ms.
// Clients that connect together still share a frame.
const askWait = 2 * time.Millisecond

// An Outcome is the result of the accepting end's attempt to connect to a stream's server. The
// values from Refused on appear on the wire.
type Outcome uint8

const (
	// Pending means that there is no result yet.
	Pending Outcome = iota
	// Connected means that the server has accepted.
	Connected
	// Refused means that the server has answered with a reset, or that the peer's policy forbids it.
	Refused
	// Unreachable means that a router has reported an error.
	Unreachable
	// TimedOut means that the server has not answered.
	TimedOut
	// NoRoom means that the peer lacks the memory. The opener then opens no streams for a while.
	NoRoom
)

// outcome returns what the first segment of an accepting end reports.
func (g *Segment) outcome() Outcome {
	switch {
	case g.flags != flagsRefusal:
		return Connected
	case g.credit < uint16(Refused) || g.credit > uint16(NoRoom):
		return Refused
	}
	return Outcome(g.credit)
}

// Outcome returns what is known of the connection to the server.
func (s *Stream) Outcome() Outcome { return s.outcome }

// Connect records that this end has connected to the server of an accepted stream. If the opener waits for the outcome,
// that is sent as d says, but within askWait. Otherwise it is added to the next frame.
func (s *Stream) Connect(now time.Duration, d Delivery) {
	if s.detached || s.out.rst {
		return
	}
	s.outcome = Connected
	if s.asked {
		d.Wait = min(d.Wait, askWait)
		s.session.submit(now, s, 0, d)
	} else {
		s.session.enqueue(s)
	}
}

// Refuse resets an accepted stream that has no connection to its server, and reports why.
func (s *Stream) Refuse(now time.Duration, why Outcome) {
	s.setRefusal(why)
	s.Reset(now, Delivery{Kind: Reply})
}

// setRefusal gives an accepted stream its outcome, unless it has one or has sent something.
func (s *Stream) setRefusal(why Outcome) {
	if !s.opener && s.outcome == Pending && s.out.unsent == 0 && s.out.end() == 1 {
		s.outcome = why
		s.out.refusal = true
	}
}
