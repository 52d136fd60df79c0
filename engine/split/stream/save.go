package stream

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"sheaf/internal/base/carryover"
)

// Save returns the state of the session between two epochs. The result begins with the given streams, which may be
// detached, and the session's other ones follow. It shares no memory with the session.
func (ss *Session) Save(now time.Duration, first []*Stream) carryover.Link {
	refs := make(map[*Stream]carryover.Ref, len(ss.streams))
	var all []*Stream
	for _, s := range slices.Concat(first, slices.SortedFunc(maps.Values(ss.streams), compareKeys)) {
		if refs[s] == 0 {
			refs[s] = carryover.RefTo(len(all))
			all = append(all, s)
		}
	}

	saved := carryover.Link{
		RTT: ss.rtt, HeardAt: carryover.MomentOf(now, ss.timer.heardAt), Serial: ss.serial, PeerSerial: ss.peerSerial,
		Streams: make([]carryover.Stream, len(all)), Unsent: ss.retained.Save(refs),
	}
	for i, s := range all {
		s.skipFinishedLeaders() // Each remaining leader belongs to the session.
		saved.Streams[i] = s.save()
		saved.Streams[i].Leader = refs[s.leader]
	}
	for _, q := range [...]*queue{&ss.inFlight, &ss.backlogged, &ss.fresh} {
		for l := q.front; l != nil; l = l.next {
			if q == &ss.inFlight || l.stream.inFlight.queue == nil {
				saved.Queue = append(saved.Queue, refs[l.stream])
			}
		}
	}
	for _, key := range ss.lost.keys {
		saved.Lost = append(saved.Lost, carryover.Key(key))
	}
	return saved
}

func compareKeys(a, b *Stream) int {
	return cmp.Or(a.key.Local.Compare(b.key.Local), a.key.Remote.Compare(b.key.Remote))
}

func (s *Stream) save() carryover.Stream {
	out, in := &s.out, &s.in
	e := &s.exchange
	saved := carryover.Stream{
		Key: carryover.Key(s.key), IsOpener: s.opener, IsAsked: s.asked, Outcome: uint8(s.outcome), Serial: s.serial,
		IsDetached: s.detached, IsClosed: s.closed, IsInFlight: s.inFlight.queue != nil, LeaderEnd: s.leaderEnd,
		Out: carryover.SendHalf{
			Data: slices.Clone(out.data.bytes()), Written: out.written, Limit: out.limit,
			HasFIN: out.fin, HasReset: out.rst, IsRefusal: out.refusal, Acked: out.acked, Next: out.next, Unsent: out.unsent,
		},
		In: carryover.ReceiveHalf{
			Data: slices.Clone(in.data.bytes()), Consumed: in.consumed, Next: in.next,
			HasFIN: in.fin, HasReset: in.rst, IsAbandoned: in.isAbandoned, Window: in.window, Limit: in.limit, OwesCredit: in.owed,
		},
		Hint: carryover.Hint{Own: s.hint.own, Peer: s.hint.peer, IsUsed: s.hint.used, IsOwed: s.hint.owed},
		ClientTLS: carryover.ClientTLS{
			IsAnnounced: s.tls.announced, IsOwed: s.tls.owed, IsRejected: s.tls.rejected, ReplyAt: s.tls.replyAt,
		},
		Exchange: carryover.Exchange{
			Sent: e.sent, Received: e.received, Own: slices.Clone(e.own), OwnState: uint8(e.state),
			Peer: slices.Clone(e.peer), HasPeer: e.peer != nil,
		},
	}
	if s.tls.value != nil {
		saved.ClientTLS.Description = appendClientTLS(nil, s.tls.value)
	}
	return saved
}

// Buffered returns how many bytes the streams hold in both directions.
func (ss *Session) Buffered() (bytes int64) {
	for _, s := range ss.streams {
		bytes += int64(s.out.data.len() + s.in.data.len())
	}
	return bytes
}
