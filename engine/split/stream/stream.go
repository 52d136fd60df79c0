package stream

import (
	"errors"
	"io"
	"time"
)

const (
	// creditUnit is the granularity of credit, in bytes.
	creditUnit = 1 << 10
	// InitialWindow is the credit with which every stream begins, in bytes. It exceeds TCP's
	// initial window (RFC 6928).
	InitialWindow = 16 << 10
	// MaxWindow is the most that a stream buffers in each direction. It fills 50 Mbit/s over a
	// geostationary satellite.
	MaxWindow = 4 << 20
	// minSendBuffer is how many unacknowledged bytes a stream may hold even if the budget has no room.
	minSendBuffer = 4 << 10
	// Cost is how many bytes every stream reserves from the [Budget].
	Cost = InitialWindow + minSendBuffer
)

// ErrReset means that a stream was reset, by either end or by the end of its session.
var ErrReset = errors.New("the stream was reset")

// A Stream is one TCP connection between the two gateways.
//
// Each direction is a sequence of positions. Position 0 is the SYN, and the bytes follow from 1. A
// FIN and then a reset take one position each, so that both arrive after all data and are resent
// like data.
type Stream struct {
	// Notify, if set, is called when Peek, Room or Err may give a new result. It must not change
	// the stream or the session.
	Notify func()
	// Forgotten, if set, is called once nothing more will be sent or received, even after Close.
	// It must not change the stream or the session.
	Forgotten func()

	session *Session
	key     Key
	opener  bool
	asked   bool    // asked is set if the opener waits for the outcome.
	outcome Outcome // outcome is the result that this end has reported or received.
	serial  uint32  // serial numbers an opener's streams in the order of their first SYN, from 1.
	// isn and peerISN are the sequence numbers of position 0 in each direction. The accepting end always uses 0.
	isn, peerISN uint32
	reserved     int64 // reserved counts the bytes that the stream has reserved from the budget.

	out  sendHalf
	in   receiveHalf
	hint hintState
	tls  clientTLSState

	exchange exchange

	// The stream sends its bytes only after leader has sent all positions before leaderEnd. See [Stream.Follow].
	leader    *Stream
	leaderEnd int64
	// retainedEnd is the end of the stream's last message in the session's log of retained ones, or 0.
	retainedEnd int64

	waiting  link   // waiting links the stream into a queue of streams that have something to send.
	inFlight link   // inFlight links it into the queue of streams whose last frame is unacknowledged.
	frame    uint64 // frame is the number of that frame.

	wasLast bool // wasLast is set if the stream's previous write was the last of its burst.

	detached bool // detached is set once nothing more will be sent or received.
	closed   bool
}

// A sendHalf is the direction from the local host to the peer.
type sendHalf struct {
	data     buffer // data holds the unacknowledged bytes.
	written  int64  // written counts all bytes.
	fin, rst bool
	refusal  bool // refusal is set if position 0 carries a refusal. No other position follows then.

	// acked is the first unacknowledged position, next is the next one to send, and unsent is the
	// first one that has never been sent.
	acked, next, unsent int64

	sentAt time.Duration // sentAt is when the last segment was put into a frame.
	held   heldRange
	// apartUntil counts the bytes that must have been sent before segments are joined. See [Stream.KeepApart].
	apartUntil int64

	limit    int64 // limit is how many bytes the peer accepts in total.
	capacity int64 // capacity is how many bytes data may hold.
}

// end returns the position after the last one that is to be sent.
func (h *sendHalf) end() int64 {
	if h.refusal {
		return 1
	}
	end := 1 + h.written
	if h.fin {
		end++
	}
	if h.rst {
		end++
	}
	return end
}

// released returns how many bytes have been removed from the send buffer.
func (h *sendHalf) released() int64 { return h.written - int64(h.data.len()) }

// waiting returns the bytes that have yet to be put into frames, which are borrowed until the next write.
func (h *sendHalf) waiting() []byte { return h.data.bytes()[h.sentBytes()-h.released():] }

// A receiveHalf is the direction from the peer to the local host.
type receiveHalf struct {
	data        buffer // data holds the bytes that the host has not taken.
	next        int64  // next is the position that is expected.
	consumed    int64  // consumed counts the bytes that the host has taken.
	fin, rst    bool
	isCut       bool // isCut is set if the last segment with bytes seems to have been cut off.
	isAbandoned bool // isAbandoned is the result of WasAbandoned.

	window    int64
	limit     int64         // limit is the credit that segments announce.
	owed      bool          // owed is set while a new limit has not been sent.
	exhausted time.Duration // exhausted is when half of the window was last used up, or 0.
	tunedAt   int64         // tunedAt is the value of limit at that time.
	tunedFrom int64         // tunedFrom is the value of consumed at that time.
}

// Key returns the stream's addresses.
func (s *Stream) Key() Key { return s.key }

// Room returns how many bytes Write accepts now.
func (s *Stream) Room() int {
	h := &s.out
	if s.detached || h.fin || h.rst {
		return 0
	}
	return int(min(h.limit, h.released()+h.capacity) - h.written)
}

// Unsent returns how many written bytes have not been put into a frame.
func (s *Stream) Unsent() int {
	if s.detached {
		return 0
	}
	return int(max(s.out.written+1-max(s.out.next, 1), 0))
}

// SentAt returns a time by which all written bytes had been put into frames, or [Never] while some have not.
func (s *Stream) SentAt() time.Duration {
	if s.Unsent() > 0 {
		return Never
	}
	return s.out.sentAt
}

// Unacknowledged returns how many written bytes the peer is not known to have.
func (s *Stream) Unacknowledged() int { return s.out.data.len() }

// Acknowledged returns how many bytes the peer is known to have, as long as the stream is not detached.
func (s *Stream) Acknowledged() int64 { return s.out.released() }

// Written returns how many bytes Write has accepted in total.
func (s *Stream) Written() int64 { return s.out.written }

// Detached reports whether nothing more will be sent or received.
func (s *Stream) Detached() bool { return s.detached }

// Write copies as much of b as there is room for, and returns the number of bytes.
// After a short write, all waiting bytes are sent at once, because only an answer from the peer makes more room.
func (s *Stream) Write(now time.Duration, b []byte, d Delivery) int {
	h := &s.out
	if s.detached || h.fin || h.rst {
		return 0
	}
	wantedCapacity := min(h.limit-h.released(), int64(h.data.len()+len(b)), MaxWindow)
	for h.capacity < wantedCapacity && s.grow(h.capacity) {
		h.capacity *= 2
	}
	// The first bytes always ask. If their client gives up, the gateway must know whether the link is to blame.
	if d.Kind == Reply && s.Acknowledged() > 0 && !s.session.timer.isWorthAsking(now) {
		d.Kind = OneWay
	}
	n := min(len(b), s.Room())
	if n > 0 {
		if d.Wait > s.session.timer.burst {
			h.hold(n)
		}
		h.data.write(b[:n], int(h.capacity))
		h.written += int64(n)
		s.session.submit(now, s, n, d)
	}
	if n < len(b) {
		s.session.unblock(now, s)
	}
	return n
}

// CloseWrite sends the end of file after all written bytes.
func (s *Stream) CloseWrite(now time.Duration, d Delivery) {
	if h := &s.out; !s.detached && !h.fin && !h.rst {
		h.fin = true
		s.session.submit(now, s, 0, d)
	}
}

// HastenClose schedules a frame, as d says, if the end of file has not been sent yet.
func (s *Stream) HastenClose(now time.Duration, d Delivery) {
	if h := &s.out; !s.detached && h.fin && h.next < h.end() {
		s.session.submit(now, s, 0, d)
	}
}

// Reset discards what has been received, and resets the peer's end after all written bytes.
func (s *Stream) Reset(now time.Duration, d Delivery) {
	s.in.data = buffer{}
	s.in.rst = true
	s.in.owed = false
	s.ResetWrite(now, d)
}

// ResetWrite is like Reset, but what has been received can still be read.
func (s *Stream) ResetWrite(now time.Duration, d Delivery) {
	s.setRefusal(Refused)
	if s.opener && s.serial == 0 && s.out.written == 0 {
		s.detach() // The peer has not heard of the stream, and would get nothing from it.
	}
	if h := &s.out; !s.detached && !h.rst {
		h.rst = true
		s.session.submit(now, s, 0, d)
	}
	s.notify()
}

// skipToReset gives up all positions before the reset.
func (s *Stream) skipToReset() {
	if s.serial == 0 { // The peer has not heard of the stream.
		s.detach()
	} else {
		s.acknowledge(s.out.end() - 1)
	}
	s.settle()
}

// Close records that the caller has finished with the stream. The written bytes are still delivered.
// The stream is reset if CloseWrite was not called, if received bytes are unread, or if more arrive later.
func (s *Stream) Close(now time.Duration, d Delivery) {
	if !s.out.fin || s.in.data.len() > 0 {
		s.Reset(now, d)
	}
	s.closed = true
	s.in.data = buffer{}
	s.Notify = nil
	s.settle()
}

// Peek returns the received bytes, which are borrowed until the next call into the session. Once
// there are none and none will follow, it returns io.EOF or ErrReset.
func (s *Stream) Peek() ([]byte, error) {
	switch h := &s.in; {
	case h.data.len() > 0:
		return h.data.bytes(), nil
	case h.rst:
		return nil, ErrReset
	case h.fin:
		return nil, io.EOF
	}
	return nil, nil
}

// PeerClosed reports whether the peer will send no more, even if Peek still has bytes.
func (s *Stream) PeerClosed() bool { return s.in.fin || s.in.rst }

// Complete reports whether the peer's end of file has arrived, and no byte before it has been discarded. A later
// reset from the peer does not change that.
func (s *Stream) Complete() bool {
	const synAndFIN = 2
	return s.in.fin && s.in.consumed+int64(s.in.data.len()) == s.in.next-synAndFIN
}

// Err returns ErrReset if further writes can no longer reach the peer.
func (s *Stream) Err() error {
	if s.in.rst || (s.detached && !s.out.fin) {
		return ErrReset
	}
	return nil
}

func (s *Stream) notify() {
	if s.Notify != nil {
		s.Notify()
	}
}

// pending reports whether the stream has a segment to send.
func (s *Stream) pending() bool {
	return s.out.next < s.out.end() || s.in.owed || s.owesHint() || s.tls.owed || s.owesPost()
}

// isBacklog reports whether the stream has too many unsent bytes to be served while the link is full.
func (s *Stream) isBacklog() bool { return s.out.next > 0 && s.Unsent() > maxSparse }

// finished reports whether the caller has closed the stream and the peer has all of it.
func (s *Stream) finished() bool { return s.closed && s.out.acked == s.out.end() }

// nextSegment returns the next segment, with at most size bytes of payload.
func (s *Stream) nextSegment(size int) Segment {
	out, in := &s.out, &s.in

	// A ClientTLS, a question or answer, and a hint each have a segment of their own. They follow the SYN, without
	// which the peer does not know the stream, and go ahead of the bytes.
	if out.next > 0 && s.tls.owed {
		s.tls.owed = false
		return s.clientTLSSegment()
	}
	if out.next > 0 && s.owesPost() {
		return s.postSegment()
	}
	g := Segment{Key: s.key, flags: flagACK, seq: s.isn + uint32(out.next), ack: s.peerISN + uint32(in.next)}
	if out.next > 0 && s.owesHint() {
		// The hint takes the place of the credit, so any new credit remains owed.
		g.flags = flagACK | flagURG
		g.credit = s.hint.own
		s.hint.owed = false
		return g
	}

	// The credit never shrinks, even if the window has, because the peer may have used it already.
	if in.owed {
		in.limit = max(in.limit, (in.consumed+in.window)/creditUnit*creditUnit)
		in.owed = false
	}
	g.credit = uint16(in.limit / creditUnit)

	// The segment carries the next position. If all positions have been sent, it has only the acknowledgement and the
	// credit.
	switch {
	case out.next == 0 && s.opener:
		g.flags = flagSYN
		g.ack = 0
		if s.tls.announced {
			g.flags |= flagECE
		}
		if s.asked {
			g.flags |= flagPSH
		}
		out.next++
	case out.next == 0 && out.refusal:
		// A refused stream needs no credit, so that field carries the reason.
		g.flags = flagsRefusal
		g.credit = uint16(s.outcome)
		out.next++
	case out.next == 0:
		g.flags |= flagSYN
		out.next++
	case out.next <= out.written:
		g.payload = out.waiting()
		g.payload = g.payload[:min(len(g.payload), size)]
		out.next += int64(len(g.payload))
	case out.fin && out.next == out.written+1:
		g.flags |= flagFIN
		out.next++
	case out.next < out.end():
		g.flags |= flagRST
		out.next++
	}

	// While segments are resent, next lies before unsent.
	out.unsent = max(out.unsent, out.next)
	return g
}

// acknowledge records that the peer has everything before a position.
func (s *Stream) acknowledge(position int64) {
	h := &s.out
	if position <= h.acked {
		return
	}
	h.acked = position
	h.next = max(h.next, position)
	h.data.discard(int(min(position-1, h.written) - h.released()))
	if h.data.len() == 0 && h.capacity > minSendBuffer {
		s.shrink(h.capacity - minSendBuffer)
		h.capacity = minSendBuffer
	}
	if !s.pending() {
		s.waiting.remove()
	}
	s.notify()
}

// receive processes a segment of the stream. It returns false if the stream must be reset.
func (s *Stream) receive(g *Segment) bool {
	if g.flags == flagsClientTLS {
		return s.receiveClientTLS(g)
	}
	if g.flags == flagsExchange {
		return s.receivePost(g)
	}
	if len(g.payload) > 0 && s.awaitsClientTLS() {
		return false
	}
	out, in := &s.out, &s.in
	position := unwrap(g.seq-s.peerISN, in.next)
	acked := unwrap(g.ack-s.isn, out.acked)
	if s.opener && in.next == 0 {
		answersSYN := g.flags&^flagRST == flagSYN|flagACK && position == 0 && acked >= 1 && acked <= out.unsent
		if !answersSYN {
			return true // The segment belongs to an earlier stream between the same ports.
		}
		s.outcome = g.outcome()
	}
	if position < 0 || position > in.next || acked > out.unsent ||
		(g.flags&flagSYN != 0 && (position != 0 || len(g.payload) > 0)) {
		return false
	}
	s.acknowledge(acked)
	if g.flags&flagURG != 0 {
		s.hint.peer = g.credit
	} else {
		out.limit += int64(max(int16(g.credit-uint16(out.limit/creditUnit)), 0)) * creditUnit
	}
	if old := in.next - position; old < int64(len(g.payload)) {
		if in.fin || (s.closed && !in.rst) || position-1+int64(len(g.payload)) > in.limit {
			return false
		}
		if !in.rst {
			in.data.write(g.payload[old:], int(in.window))
		}
		in.next = position + int64(len(g.payload))
	}
	switch {
	case position+int64(len(g.payload)) != in.next: // The flags are those of a duplicate.
	case g.flags&flagRST != 0:
		s.noteRejection()
		in.rst = true
		in.isAbandoned = in.next == 1 && s.exchange.state == postDone
		s.detach()
	case g.flags&flagSYN != 0:
		in.next++
	case g.flags&flagFIN != 0 && !in.fin:
		s.noteRejection()
		in.fin = true
		in.owed = false
		in.next++
	}
	s.notify()
	return true
}

// settle detaches the stream once it has ended and the peer has acknowledged everything.
// It releases the memory once the caller has closed the stream and its send buffer is no larger than an idle one.
// The release cannot wait for the acknowledgement of the last frame, because on an idle link that may never come.
func (s *Stream) settle() {
	if h := &s.out; h.acked == h.end() && (h.rst || (h.fin && s.in.fin)) {
		s.detach()
	}
	if s.closed && s.out.data.small() {
		s.releaseMemory()
		s.out.capacity = 0
	}
}

// abandon ends a stream that the peer no longer knows.
func (s *Stream) abandon() {
	s.in.rst = s.in.rst || !s.in.fin || !s.out.fin
	s.detach()
	s.settle()
	s.notify()
}

// detach removes the stream from its session. Received bytes can still be read.
func (s *Stream) detach() {
	if s.detached {
		return
	}
	s.detached = true
	s.out.data = buffer{}
	s.exchange.own = nil
	// Followers inherit the leader, so this bounds the chain of detached streams that they keep.
	s.skipFinishedLeaders()
	s.passRetained(s.retainedEnd)
	s.waiting.remove()
	s.inFlight.remove()
	s.session.forget(s)
	if s.Forgotten != nil {
		s.Forgotten()
	}
}
