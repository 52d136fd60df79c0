package stream

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"sheaf/engine/split/retained"
	"sheaf/internal/base/carryover"
)

// Restore undoes Save in a new session, and returns the saved streams in their order. [Session.Resume] must precede the
// next frame. Restore changes nothing if the state is damaged.
//
// A stream stays open only if it has a Core or is parked, and the budget has room. Any other is closed. If it was
// still open, it is reset after its written bytes.
func (ss *Session) Restore(now time.Duration, saved *carryover.Link) ([]*Stream, error) {
	if len(ss.streams) > 0 {
		return nil, errors.New("the session is in use")
	}
	if err := checkSession(saved); err != nil {
		return nil, err
	}

	ss.serial = saved.Serial
	ss.peerSerial = saved.PeerSerial
	ss.priorSerial = saved.PeerSerial
	ss.rtt = saved.RTT
	ss.timer.heardAt = saved.HeardAt.Reading(now)
	for _, key := range saved.Lost {
		ss.lost.add(Key(key))
	}

	streams := make([]*Stream, len(saved.Streams))
	for i := range streams {
		streams[i] = ss.restoreStream(&saved.Streams[i])
	}
	ss.restoreOrder(now, saved, streams)

	for i, s := range streams {
		isWanted := (saved.Streams[i].Core != nil || saved.Streams[i].IsParked) && !s.closed
		needsMemory := isWanted || !s.out.data.small()
		hasRoom := needsMemory && s.reserveRestored()
		if !s.closed && !(isWanted && hasRoom) {
			s.Refuse(now, TimedOut) // A stream that has an outcome keeps it.
			s.Close(now, Delivery{Kind: Reply})
		}
	}
	return streams, nil
}

// IsClosed reports whether Close has been called.
func (s *Stream) IsClosed() bool { return s.closed }

// restoreStream returns a stream that has no memory reserved, and is in no queue.
func (ss *Session) restoreStream(saved *carryover.Stream) *Stream {
	s := ss.newStream(Key(saved.Key))
	s.opener = saved.IsOpener
	s.asked = saved.IsAsked
	s.outcome = Outcome(saved.Outcome)
	s.serial = saved.Serial
	s.detached = saved.IsDetached
	s.closed = saved.IsClosed
	s.leaderEnd = saved.LeaderEnd
	if s.opener {
		s.isn = s.serial * isnFactor
	} else {
		s.peerISN = s.serial * isnFactor
	}

	out, in := &saved.Out, &saved.In
	s.out = sendHalf{
		data: buffer{array: slices.Clone(out.Data)}, written: out.Written, limit: out.Limit,
		fin: out.HasFIN, rst: out.HasReset, refusal: out.IsRefusal, acked: out.Acked, next: out.Next, unsent: out.Unsent,
	}
	s.in = receiveHalf{
		data: buffer{array: slices.Clone(in.Data)}, consumed: in.Consumed, next: in.Next,
		fin: in.HasFIN, rst: in.HasReset, isAbandoned: in.IsAbandoned,
		window: in.Window, limit: in.Limit, owed: in.OwesCredit, tunedFrom: in.Consumed,
	}

	tls, e := &saved.ClientTLS, &saved.Exchange
	s.hint = hintState{own: saved.Hint.Own, peer: saved.Hint.Peer, used: saved.Hint.IsUsed, owed: saved.Hint.IsOwed}
	s.tls = clientTLSState{
		value: parseClientTLS(tls.Description), announced: tls.IsAnnounced, owed: tls.IsOwed,
		rejected: tls.IsRejected, replyAt: tls.ReplyAt,
	}
	s.exchange = exchange{sent: e.Sent, received: e.Received, own: slices.Clone(e.Own), state: postState(e.OwnState)}
	if e.HasPeer {
		s.exchange.peer = append([]byte{}, e.Peer...)
	}

	if !s.detached {
		ss.streams[s.key] = s
		if !s.opener {
			ss.accepted++
		}
	}
	return s
}

// restoreOrder restores the leaders, the queues and the retained messages.
func (ss *Session) restoreOrder(now time.Duration, saved *carryover.Link, streams []*Stream) {
	for i, s := range streams {
		if leader := saved.Streams[i].Leader; leader != 0 {
			s.leader = streams[leader.Index()]
		}
	}
	for _, ref := range saved.Queue {
		s := streams[ref.Index()]
		ss.fresh.push(&s.waiting)
		if saved.Streams[ref.Index()].IsInFlight {
			s.frame = math.MaxUint64 // No frame of another epoch acknowledges it.
			ss.inFlight.push(&s.inFlight)
		}
	}
	for _, m := range saved.Unsent {
		if s := streams[m.Stream.Index()]; !s.detached {
			s.retainedEnd = m.End
			ss.retained.Restore(now, s, m)
		}
	}
}

// reserveRestored reports whether the budget admits the stream. Its buffers then count in full, because the peer has
// been promised that window, and the host has been told that its bytes have arrived.
func (s *Stream) reserveRestored() bool {
	budget := s.session.budget
	if !budget.admit() {
		return false
	}

	s.out.capacity = minSendBuffer
	for s.out.capacity < int64(s.out.data.len()) {
		s.out.capacity *= 2
	}
	s.reserved = s.in.window + s.out.capacity
	budget.charge(s.reserved - Cost)
	return true
}

// checkSession returns an error unless the saved streams keep the rules on which this package relies.
func checkSession(saved *carryover.Link) error {
	keys := make(map[carryover.Key]bool, len(saved.Streams))
	for i := range saved.Streams {
		s := &saved.Streams[i]
		if !isValidStream(s) || (!s.IsDetached && keys[s.Key]) {
			return fmt.Errorf("stream %d is damaged", i)
		}
		if !s.IsDetached {
			keys[s.Key] = true
		}
	}

	cannotSend := func(r carryover.Ref) bool { return !saved.Has(r) || saved.Streams[r.Index()].IsDetached }
	switch {
	case len(keys) > MaxStreams+maxAccepted, !carryover.AreDurations(saved.RTT):
		return errors.New("the session is damaged")
	case slices.ContainsFunc(saved.Lost, func(k carryover.Key) bool { return !isValidKey(k) }):
		return errors.New("the list of lost connections is damaged")
	case slices.ContainsFunc(saved.Queue, cannotSend), !retained.IsValid(saved, saved.Unsent),
		!saved.HasChains(func(s *carryover.Stream) carryover.Ref { return s.Leader }):
		return errors.New("the order of the streams is damaged")
	}
	return nil
}

func isValidKey(k carryover.Key) bool {
	return k.Local.IsValid() && k.Local.Addr().BitLen() == k.Remote.Addr().BitLen()
}

func isValidStream(s *carryover.Stream) bool {
	tls, e := &s.ClientTLS, &s.Exchange
	hasDescription := parseClientTLS(tls.Description) != nil
	isTLSValid := hasDescription || (len(tls.Description) == 0 && !tls.IsOwed)
	isExchangeValid := postState(e.OwnState) <= postInFlight && max(len(e.Own), len(e.Peer)) <= MaxAnswer
	hasEnded := s.IsDetached || s.Out.HasFIN || s.Out.HasReset
	if s.IsParked && (s.IsOpener || s.Core != nil || s.Place != nil) {
		return false
	}
	return isValidKey(s.Key) && Outcome(s.Outcome) <= NoRoom && (hasEnded || !s.IsClosed) && isTLSValid && isExchangeValid &&
		isValidSendHalf(&s.Out, s.IsDetached) && isValidReceiveHalf(&s.In)
}

func isValidSendHalf(saved *carryover.SendHalf, isDetached bool) bool {
	h := sendHalf{written: saved.Written, fin: saved.HasFIN, rst: saved.HasReset, refusal: saved.IsRefusal}
	unacknowledged := h.written - min(max(saved.Acked-1, 0), h.written)
	if isDetached {
		unacknowledged = 0
	}
	return carryover.AreCounts(saved.Written, saved.Limit, saved.Acked, saved.Next, saved.Unsent) &&
		saved.Acked <= saved.Next && max(saved.Next, saved.Unsent) <= h.end() &&
		saved.Written <= saved.Limit && (!h.refusal || (h.rst && h.written == 0) || isDetached) &&
		int64(len(saved.Data)) == unacknowledged && unacknowledged <= MaxWindow
}

func isValidReceiveHalf(saved *carryover.ReceiveHalf) bool {
	received := saved.Consumed + int64(len(saved.Data))
	isWindow := InitialWindow <= saved.Window && saved.Window <= MaxWindow && saved.Window&(saved.Window-1) == 0
	return carryover.AreCounts(saved.Consumed, saved.Next, saved.Limit) && isWindow &&
		received <= max(saved.Next-1, 0) && received <= saved.Limit && saved.Limit <= saved.Consumed+MaxWindow
}
