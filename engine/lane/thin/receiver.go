package thin

import (
	"fmt"
	"time"

	"sheaf/engine/wire"
)

// minReorder is the reordering allowance on top of an eighth of the round trip (RFC 9002
// section 6.1.2). Stream frames take longer than datagrams to pass through a host.
const minReorder = 2 * time.Millisecond

// A receiver is the half of an End that reads.
type receiver struct {
	rebuilt  uint64           // rebuilt counts the peer's decoded frames.
	reported uint64           // reported is what rebuilt was when the last frame was written.
	position uint64           // position is the last frame that the stream carried or skipped.
	early    [Window]Datagram // early is the reorder buffer, indexed by number.
	highest  uint64           // highest is the highest datagram number received.
	gapSince time.Duration    // gapSince is when the wait for a missing frame began.
	missed   uint64           // missed is the last frame reported as missing.
	thin     bool             // thin is set if the current frame came in a datagram.
	frame    []byte           // frame is the buffer that Next returns.
	owed     pendingAck
	// awakeUntil is when the peer's radio may go to sleep. It serves only the statistics.
	awakeUntil time.Duration
}

// A pendingAck describes the received frames that have not been acknowledged yet.
type pendingAck struct {
	due              bool
	at               time.Duration // at is the deadline, if due is set.
	reliable         bool          // reliable is set if the acknowledgement must not get lost.
	requested        bool          // requested is set if one of the datagrams has requested it.
	datagrams, bytes int
}

func (d *pendingAck) by(at time.Duration) {
	if !d.due || at < d.at {
		d.due = true
		d.at = at
	}
}

// AnswerAt returns when a frame must be written to acknowledge received datagrams.
func (e *End) AnswerAt() (at time.Duration, ok bool) { return e.owed.at, e.owed.due }

// PeerAwaitsAnswer reports whether the next frame is the first to acknowledge a datagram that has requested that.
// The peer's timer then reveals the frame's loss.
func (e *End) PeerAwaitsAnswer() bool { return e.owed.requested }

// Skip examines the next bytes of the stream, which are borrowed and must not be empty. It
// returns 0 if they begin the next frame. Otherwise it returns the length of a mark or
// duplicate frame to discard. The error is wire.ErrShort or matches wire.ErrFrame.
func (e *End) Skip(now time.Duration, b []byte) (n int, err error) {
	e.thin = false
	switch {
	case b[0] == wire.RecordSkip || b[0] == wire.RecordLack:
		return e.mark(now, b)
	case e.position == e.rebuilt:
		return 0, nil
	}
	if _, n, err = wire.ParseFrame(b); err == nil {
		e.position++
		e.stats.BytesTwice += uint64(n)
		e.owed.by(now + Hold) // The peer has missed our acknowledgement.
		e.owed.reliable = true
	}
	return n, err
}

// mark processes the mark at the start of b and returns its length.
func (e *End) mark(now time.Duration, b []byte) (int, error) {
	v, n, err := parseMark(b)
	switch {
	case err != nil:
		return 0, err
	case b[0] == wire.RecordSkip && v > e.rebuilt-e.position:
		return 0, fmt.Errorf("%w: the stream skips %d frames, but only %d arrived",
			wire.ErrFrame, v, e.rebuilt-e.position)
	case b[0] == wire.RecordSkip:
		e.position += v
	case v == 0 || v-1 > e.written:
		return 0, fmt.Errorf("%w: frame %d is reported missing, but only %d were sent", wire.ErrFrame, v, e.written)
	default:
		e.acknowledge(v - 1)
		if v > e.streamed { // Otherwise the stream is merely late.
			e.lossyUntil = now + lossMemory
		}
		if v <= e.written {
			e.lacked = v
		}
	}
	return n, nil
}

// Receive takes ownership of a datagram and buffers it until it is next in sequence. It
// drops one that is late or beyond the Window.
func (e *End) Receive(now time.Duration, d Datagram) {
	if d.Flags&flagRepeat != 0 {
		e.receivedRepeat(now, d)
	}
	if d.Number <= e.rebuilt || d.Number > e.rebuilt+Window {
		return
	}
	if e.highest <= e.rebuilt {
		e.gapSince = now
	}
	e.highest = max(e.highest, d.Number)
	if held := &e.early[d.Number%Window]; held.Number != d.Number || d.Flags&flagRepeat != 0 {
		*held = d
	}
}

// receivedRepeat records that the peer had no acknowledgement of a frame when it sent d.
func (e *End) receivedRepeat(now time.Duration, d Datagram) {
	e.lossyUntil = now + lossMemory
	if d.Number > e.rebuilt {
		return
	}
	e.stats.BytesTwice += uint64(d.size())
	if d.Number <= e.reported {
		e.answerMissed(now, d.Number)
	} else if d.Flags&flagAsks != 0 {
		e.owed.by(now + repeatHold)
	}
}

// nextInSequence returns the datagram that is next in sequence, if it has arrived.
func (r *receiver) nextInSequence() (Datagram, bool) {
	d := r.early[(r.rebuilt+1)%Window]
	return d, d.Number == r.rebuilt+1
}

// Next returns the next frame if it has arrived in a datagram, or nil. The frame is borrowed
// until the next call. The error matches wire.ErrFrame.
func (e *End) Next() ([]byte, error) {
	d, ok := e.nextInSequence()
	if !ok {
		return nil, nil
	}
	e.frame = appendFrame(e.frame[:0], d)
	e.thin = true
	if _, n, err := wire.ParseFrame(e.frame); err != nil || n != len(e.frame) {
		return nil, fmt.Errorf("%w: a datagram of %d bytes is not one frame", wire.ErrFrame, len(d.Payload))
	}
	return e.frame, nil
}

// Rebuilt records that the frame from Skip or Next was decoded, whether it had packets, and
// its cumulative acknowledgement. It returns the number of the next frame.
func (e *End) Rebuilt(now time.Duration, packets bool, acked uint64) (next uint64) {
	if d, _ := e.nextInSequence(); e.thin {
		e.owed.datagrams++
		e.owed.bytes += d.size()
		e.owed.requested = e.owed.requested || d.Flags&flagAsks != 0
		if e.owed.datagrams >= Window/2 || e.owed.bytes >= maxFlight/2 {
			e.owed.by(now) // The sender's window must not run out.
		} else if d.Flags&flagAsks != 0 {
			e.owed.by(now + d.hold())
		}
	} else {
		e.position++
		e.owed.reliable = e.owed.reliable || packets
	}
	e.rebuilt++
	e.early[e.rebuilt%Window] = Datagram{}
	e.gapSince = now
	e.awakeUntil = now + minAwake
	e.acknowledge(acked)
	return e.rebuilt + 1
}

// overtakenAt returns when a gap must be reported to the peer, or never.
func (e *End) overtakenAt() time.Duration {
	if _, there := e.nextInSequence(); there || e.highest <= e.rebuilt || e.missed > e.rebuilt {
		return never
	}
	return e.gapSince + e.rtt()/8 + minReorder
}
