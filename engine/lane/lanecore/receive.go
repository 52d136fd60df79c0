package lanecore

import (
	"slices"
	"time"

	"sheaf/engine/lane/thin"
	"sheaf/engine/wire"
	"sheaf/tunnel"
)

// Skip examines the next bytes of the peer's stream, which are borrowed and must not be empty. It returns
// 0 if they begin the next frame. Otherwise it returns the length of a mark, a stamp or a duplicate frame
// to discard. The errors are those of [thin.End.Skip].
func (e *End) Skip(now time.Duration, b []byte) (int, error) {
	arrival := e.withSuspends(now)
	e.expiry.heard(arrival, e.maxAge())

	if e.hasStamps() && b[0] == wire.RecordStamp {
		s, n, err := parseStamp(b)
		if err == nil {
			e.expiry.stamped(arrival, s)
		}
		return n, err
	}

	if r := e.channel.requests; r != nil && b[0] == wire.RecordAsk {
		r.peerAsks = true
		return 1, nil
	}

	if e.channel.thin == nil {
		return 0, nil
	}
	return e.channel.thin.Skip(now, b)
}

// Receive takes ownership of one of the peer's datagrams. It needs Config.Datagrams.
func (e *End) Receive(now time.Duration, d thin.Datagram) {
	arrival := e.withSuspends(now)
	e.expiry.heard(arrival, e.maxAge())

	if ahead := d.Number - e.Expected(); ahead < thin.Window { // A late datagram wraps around.
		e.expiry.arrivals[d.Number%thin.Window] = arrival
	}
	e.channel.thin.Receive(now, d)
}

// Next returns the peer's next frame if it has arrived in a datagram, or nil. The frame is borrowed until
// the next call.
func (e *End) Next() ([]byte, error) {
	if e.channel.thin == nil {
		return nil, nil
	}
	return e.channel.thin.Next()
}

// Decoded records that the codec has decoded the peer's next frame. It reports whether that has made a
// report due or has shortened a rest, which may bring the Deadline forward.
func (e *End) Decoded(now time.Duration, f Frame) (needsPoll bool) {
	acked := e.framer.frames() - e.cfg.Codec.Outstanding()
	e.framer.unanswered += f.Size
	e.noteTransfer(now)

	e.lag.acknowledged(now, acked, e.path.RTT)
	if e.streams != nil {
		e.streams.Heard(now, acked, e.path.RTT)
	}
	waitEnded := e.noteAcknowledged(now, acked)
	return e.channel.received(now, f, acked) || waitEnded
}

// Expire returns the packets of the frame that was just decoded, without those that are too old to deliver. It reuses
// the slice, and also returns the size of the packets that it has removed.
func (e *End) Expire(now time.Duration, f Frame, packets [][]byte) (fresh [][]byte, expiredBytes int) {
	if !e.hasStamps() || !slices.ContainsFunc(packets, isPerishable) {
		return packets, 0
	}

	now = e.withSuspends(now)
	sentAt := e.expiry.sentAt(now, e.channel.decoded, f.Datagram)
	if !e.expiry.isExpired(now, sentAt, e.maxAge()) {
		return packets, 0
	}

	fresh = packets[:0]
	for _, p := range packets {
		if isPerishable(p) {
			expiredBytes += len(p)
		} else {
			fresh = append(fresh, p)
		}
	}
	return fresh, expiredBytes
}

// noteTransfer keeps the bulk lane on the stream while its hosts acknowledge a transfer. The sender stands
// still while such an ACK is lost, and the stream repairs that before the sender's TCP times out.
func (e *End) noteTransfer(now time.Duration) {
	if e.cfg.Class == tunnel.ClassBulk && e.framer.unanswered >= minFrameLimit {
		e.transferUntil = now + e.path.RTT + thin.Hold
	}
}

// Expected returns the number of the peer's next frame.
func (e *End) Expected() uint64 { return e.channel.decoded + 1 }

// Deliver reads what the peer has sent, for a driver whose link is in memory and carries no records. It
// decodes each frame that is next in sequence, and passes its packets to use, which borrows them.
func (e *End) Deliver(now time.Duration, in *thin.Output, use func(packets [][]byte) error) error {
	for _, d := range in.Datagrams {
		e.Receive(now, d)
	}

	// Datagrams and the stream share one sequence of frames, so each frame of the stream can release a datagram that
	// has arrived early. The datagrams are therefore tried first in every round.
	for stream := in.Stream; ; {
		datagram, err := e.Next()
		n := 0
		switch {
		case err != nil:
		case datagram != nil:
			_, err = e.decode(now, datagram, true, use)
		case len(stream) == 0:
			return nil
		default:
			n, err = e.Skip(now, stream)
			if n == 0 && err == nil {
				n, err = e.decode(now, stream, false, use)
			}
		}
		if err != nil {
			return err
		}

		stream = stream[n:]
	}
}

// decode decodes the frame at the start of b, passes its packets to use and returns its length.
func (e *End) decode(now time.Duration, b []byte, datagram bool, use func(packets [][]byte) error) (int, error) {
	packets, n, err := e.cfg.Codec.Expander.Expand(b)
	if err != nil {
		return 0, err
	}

	f := Frame{Size: n, Packets: len(packets), Datagram: datagram}
	e.Decoded(now, f)
	packets, _ = e.Expire(now, f, packets)
	return n, use(packets)
}
