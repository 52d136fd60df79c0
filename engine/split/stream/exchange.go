package stream

import (
	"slices"
	"time"
)

// These bound the exchange of one stream (SPEC.md 16.8). The sizes are in bytes.
const (
	MaxQuestions = 3
	MaxQuestion  = 1 << 10
	MaxAnswer    = 16 << 10
	// maxReport applies to the message that may follow the last question.
	maxReport = 20
)

// An exchange holds the questions that the opener asks before the stream's first byte, and the other end's answers.
// The two ends take turns, so only the latest message of each is kept. Package keyless defines their meaning.
type exchange struct {
	// sent and received count the messages, which are numbered from 1.
	sent, received uint16
	// own is owned, and is kept until the peer is known to have it.
	own   []byte
	state postState
	// peer is owned, and is nil unless it waits for [Stream.Take].
	peer []byte
}

// A postState says how far this end's latest message has got. A restart saves its number.
type postState uint8

const (
	postDone postState = iota
	postOwed
	postInFlight
)

// Post sends the opener's next question, or the other end's answer to the latest one, and takes ownership of it.
// An answer may be posted only after [Stream.Connect].
func (s *Stream) Post(now time.Duration, message []byte, d Delivery) {
	if s.detached || s.out.rst {
		return
	}
	e := &s.exchange
	e.sent++
	e.own = message
	e.state = postOwed
	s.session.submit(now, s, len(message), d)
}

// Take returns the peer's message, once. The caller owns it.
func (s *Stream) Take() (message []byte, ok bool) {
	message = s.exchange.peer
	s.exchange.peer = nil
	return message, message != nil
}

// UnacknowledgedPost returns the size of a posted message that the peer is not known to have.
func (s *Stream) UnacknowledgedPost() int { return len(s.exchange.own) }

// IsSilent reports whether this end has neither written a byte nor ended the stream.
func (s *Stream) IsSilent() bool { return s.out.end() == 1 && !s.detached }

// HasReceived reports whether any of the peer's bytes have arrived.
func (s *Stream) HasReceived() bool { return s.in.consumed > 0 || s.in.data.len() > 0 }

// WasAbandoned reports whether the peer has reset the stream without a byte, although it had this end's last answer.
func (s *Stream) WasAbandoned() bool { return s.in.isAbandoned }

// HasDelivered reports whether the peer has acknowledged any of this end's bytes, or the end of them.
func (s *Stream) HasDelivered() bool { return s.out.acked > 1 }

func (s *Stream) owesPost() bool { return s.exchange.state == postOwed && !s.out.rst && !s.detached }

// postSegment returns the segment with this end's message. Like that of a [ClientTLS], its payload ends just
// before position 1.
func (s *Stream) postSegment() Segment {
	e := &s.exchange
	e.state = postInFlight
	return Segment{
		Key: s.key, flags: flagsExchange, seq: s.isn + 1 - uint32(len(e.own)), ack: s.peerISN + uint32(s.in.next),
		credit: e.sent, payload: e.own,
	}
}

// receivePost keeps the peer's next message, and ignores a repeated one. It returns false if the stream must be reset.
func (s *Stream) receivePost(g *Segment) bool {
	e := &s.exchange
	isOfEarlierStream := s.in.next == 0
	if isOfEarlierStream || g.credit <= e.received {
		return true
	}
	isInTurn := e.sent == e.received+1 && len(g.payload) <= MaxAnswer
	if !s.opener {
		isReport := e.received == MaxQuestions && len(g.payload) <= maxReport
		isInTurn = e.sent == e.received && (e.received < MaxQuestions || isReport) &&
			len(g.payload) <= MaxQuestion && s.in.next == 1
	}
	if !isInTurn || g.credit != e.received+1 || g.seq+uint32(len(g.payload)) != s.peerISN+1 {
		return false
	}
	e.received++
	e.own = nil
	e.state = postDone
	e.peer = slices.Clone(g.payload)
	s.notify()
	return true
}

// acknowledged is called when the peer has acknowledged the stream's last frame.
func (e *exchange) acknowledged() {
	if e.state == postInFlight {
		e.own = nil
		e.state = postDone
	}
}

// resume sends an unacknowledged message again in a new epoch.
func (e *exchange) resume() {
	if e.state == postInFlight {
		e.state = postOwed
	}
}
