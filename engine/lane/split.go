package lane

import (
	"time"

	"sheaf/engine/split"
	"sheaf/engine/wire"
	"sheaf/internal/base/supersegment"
	"sheaf/tunnel"
)

// splitState is an epoch's part in the negotiation of split mode (SPEC.md 16.1).
type splitState struct {
	offer   []byte // offer is this end's offer, until the writer has taken it.
	offered bool   // offered is set if this end makes an offer.
	awaited bool   // awaited is set until the start of the peer's stream has been read.
	agreed  bool   // agreed is set once both ends have offered.
	joins   bool   // joins is what the streams were last told with SetMayJoin.
}

// offerSplit prepares an epoch for split mode, before it runs.
func (e *epoch) offerSplit() {
	l := e.lane
	e.split.awaited = l.Class == tunnel.ClassMessages

	switch {
	case !l.Split.Enabled():
		l.Split.Reset()
	case e.split.awaited:
		e.split.offered = true
		e.split.offer = wire.AppendOffer(nil, l.Split.Offer())
	}
}

// appendOffer appends this end's offer, once. The caller holds mu.
func (e *epoch) appendOffer(dst []byte) []byte {
	dst = append(dst, e.split.offer...)
	e.split.offer = nil
	return dst
}

// takeOffer handles the offer with which the peer's stream begins, and returns its length. The caller
// holds mu.
func (e *epoch) takeOffer(b []byte) (int, error) {
	offer, n, err := wire.ParseOffer(b)
	if err != nil {
		return 0, err
	}

	e.split.awaited = false
	e.lane.health.PeerOffered(offer.Heartbeat)
	if l := e.lane; e.split.offered {
		e.split.agreed = true
		e.core.BeginSplit(countedStreams{l.Split, l.OnSend, &e.tally}, true)
		l.Split.Begin(offer, e.wake, e.stream.Reset)
	}
	return n, nil
}

// missOffer records that the peer's stream begins without an offer. The caller holds mu.
func (e *epoch) missOffer() {
	e.split.awaited = false
	e.lane.health.PeerOffered(0)
	if e.split.offered {
		e.lane.Split.Decline()
	}
}

// countedStreams are the peer's split connections as a lanecore.Streams that reports each segment and each wait.
type countedStreams struct {
	*split.Peer
	onSend func(time.Duration, []byte, supersegment.Count)
	tally  *frameCounter
}

func (s countedStreams) Flushed(now time.Duration, frame uint64, size int, answers bool) bool {
	s.VisitWaits(now, s.tally.Held)
	return s.Peer.Flushed(now, frame, size, answers)
}

func (s countedStreams) Next(dst []byte, now time.Duration, frame uint64, sparseOnly bool) []byte {
	segment := s.Peer.Next(dst, now, frame, sparseOnly)
	if len(segment) > len(dst) && s.onSend != nil {
		s.onSend(now, segment[len(dst):], supersegment.Single(segment[len(dst):]))
	}
	return segment
}
