package lane

import (
	"time"

	"sheaf/engine/thin"
	"sheaf/engine/wire"
	"sheaf/tunnel"
)

// The segments of split mode bypass the lane's queue, which may drop packets. The writer takes them
// from Config.Split when a frame is due, and reports the peer's acknowledgements back to it.

// splitState is an epoch's part in split mode.
type splitState struct {
	offer    []byte // offer is this end's offer, until the writer has taken it.
	offered  bool   // offered is set if this end makes an offer.
	awaited  bool   // awaited is set until the start of the peer's stream has been read.
	agreed   bool   // agreed is set once both ends have offered.
	streamed bool   // streamed is set once a frame with segments has followed the offer on the stream.
}

// offerSplit prepares an epoch of the given wire version for split mode, before it runs.
func (e *epoch) offerSplit(version uint8) {
	l := e.lane
	e.split.awaited = version >= wire.SplitVersion && l.Class == tunnel.ClassMessages
	switch {
	case !l.Split.Enabled():
		l.Split.Reset()
	case e.split.awaited:
		e.split.offered = true
		e.split.offer = wire.AppendOffer(nil, l.Split.Offer())
	default:
		l.Split.Decline(version)
	}
}

// takeOffer reads the start of the peer's stream, and returns the length of its offer if it has
// one. The caller holds mu.
func (e *epoch) takeOffer(b []byte) (int, error) {
	if !e.split.awaited {
		return 0, nil
	}
	offer, n, err := wire.ParseOffer(b)
	if err != nil {
		return 0, err
	}
	e.split.awaited = false
	switch {
	case !e.split.offered:
	case n == 0:
		e.lane.Split.Decline(wire.SplitVersion)
	default:
		e.split.agreed = true
		e.lane.Split.Begin(offer, e.wake, e.stream.Reset)
	}
	return n, nil
}

// splitDeadline returns when split mode needs a frame, or never. The caller holds mu.
func (e *epoch) splitDeadline() time.Duration {
	if !e.split.agreed {
		return never
	}
	return e.lane.Split.Deadline()
}

// takeSegments encodes the segments that wait, as far as the grant allows. It reports whether some
// had to stay behind until the path has room. The caller holds mu.
func (w *writer) takeSegments(now time.Duration, grant grant) (blocked bool) {
	if !w.split.agreed {
		return false
	}
	m, start := &w.codec.Merger, len(w.out.Stream)
	for taken := 0; len(w.out.Stream)-start < grant.bytes && taken < maxSegmentBytes; taken += len(w.segment) {
		w.segment = w.lane.Split.Next(w.segment[:0], now, m.Stats().Frames+1, grant.sparseOnly)
		if len(w.segment) == 0 {
			return grant.sparseOnly
		}
		if !w.split.streamed && w.thin != nil {
			w.thin.UseStream() // A datagram could overtake the offer.
		}
		w.split.streamed, w.segments = true, w.segments+1
		w.lane.OnSegment(w.segment)
		w.add(now, now, w.segment, w.contentLimit(grant, len(w.out.Stream)-start))
	}
	return grant.bytes == 0
}

// maxSegmentBytes bounds the segments of one turn, so that the readers can have mu under any load.
const maxSegmentBytes = 4 << 20

// request returns whether the frame that was just encoded asks for an acknowledgement. The caller
// holds mu.
func (w *writer) request(now time.Duration, packets int) thin.Request {
	m, request := &w.codec.Merger, thin.AskIfOverdue
	if (packets == 0 || packets > w.segments) && m.Asks() {
		request = thin.Ask
	}
	if !w.split.agreed {
		return request
	}
	if w.lane.Split.Flushed(now, m.Stats().Frames, len(w.frame), w.answerAt() != never) {
		return thin.Ask
	}
	if packets == w.segments {
		return thin.NoAsk // The session has its own timers for losses.
	}
	return request
}
