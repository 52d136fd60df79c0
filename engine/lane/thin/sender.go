package thin

import (
	"bytes"
	"slices"
	"time"

	"sheaf/engine/wire"
	"sheaf/internal/base/linksize"
)

const (
	// maxFlight limits the bytes in unacknowledged datagrams to QUIC's initial window (RFC 9002
	// section 7.2).
	maxFlight = 10 * fullPacket
	// askAfter is how long beyond a round trip a datagram may stay unacknowledged before the
	// next one requests an acknowledgement. Without it, a path that drops all datagrams would
	// lose TCP's probes unnoticed.
	askAfter = time.Second
	// For lossMemory after a loss in either direction, frames with at least manyPackets packets use the
	// stream, which repairs a tail loss sooner. That lowers the p99 latency of a fan-out from
	// 290 ms to 82 ms on a 50 ms path with 1 % loss.
	lossMemory  = time.Minute
	manyPackets = 8
)

// A sender is the half of an End that writes.
type sender struct {
	written      uint64 // written counts all frames.
	acked        uint64 // acked counts those that the peer has decoded.
	streamed     uint64 // streamed is the last frame sent on the stream.
	lacked       uint64 // lacked is the last frame that the peer reported missing.
	missedAnswer uint64 // missedAnswer is the last frame that acknowledges one which the peer has since repeated.
	flight       []sent // flight holds the datagrams after acked and streamed, in order.
	inFlight     int    // inFlight is their size on the link.
	gate         gate
	lossyUntil   time.Duration
	useStream    bool
	// wasLate is set from repeats for a late answer until an answer is in time or the stream takes over.
	wasLate bool
	// timeoutAt is about when the latest request for an acknowledgement times out. It serves only the statistics.
	timeoutAt time.Duration
}

type sent struct {
	Datagram
	at   time.Duration // at is when the latest copy was sent.
	acks uint64        // acks is how many of the peer's frames it acknowledges.
	// mayWake is set if the latest copy is a request that may have to wake the peer.
	mayWake bool
}

func (d Datagram) size() int { return linksize.ThinOverhead + len(d.Payload) }

// Write adds a frame, which is borrowed for the call, to out. If asks is set, the frame requests an
// acknowledgement, so that its loss is detected even if no frame follows. Write reports whether the peer
// will acknowledge the packets without having traffic of its own.
func (e *End) Write(out *Output, now time.Duration, frame []byte, packets int, asks bool) (awaited bool) {
	if asks {
		return e.Send(out, now, frame, packets, Ask)
	}
	return e.Send(out, now, frame, packets, AskIfOverdue)
}

// A Request says whether a datagram requests an acknowledgement.
type Request uint8

const (
	// NoAsk requests no acknowledgement. The caller requests one in a later frame.
	NoAsk Request = iota
	// AskIfOverdue requests one if an earlier datagram is still unacknowledged a second after its round
	// trip.
	AskIfOverdue
	// Ask always requests one.
	Ask
)

// Send is like Write, for a caller that decides by itself when an acknowledgement is overdue.
func (e *End) Send(out *Output, now time.Duration, frame []byte, packets int, request Request) (awaited bool) {
	rtt := e.rtt()
	overdue := request == AskIfOverdue && len(e.flight) > 0 && now-e.flight[0].at > askAfter+rtt
	// The peer does not retransmit a delivered stream frame, so its answer must be reliable.
	asks := request == Ask || overdue || e.owed.reliable
	e.owed = pendingAck{}
	e.reported = e.rebuilt
	e.written++
	d := Datagram{Number: e.written}
	d.Payload, d.Flags = strip(frame, e.cfg.Padded)
	fits := len(d.Payload) <= MaxPayload && d.Number-e.acked <= Window && e.inFlight+d.size() <= maxFlight
	risky := packets >= manyPackets && now < e.lossyUntil
	if e.cfg.Off || e.useStream || !e.gate.admits(now, e.allowance(), d.size(), fits && !risky) {
		e.useStream = false
		e.moveToStream(out)
		out.Stream = append(e.skipTo(out.Stream, d.Number), frame...)
		return packets > 0
	}
	if asks {
		d.Flags |= flagAsks
	}
	d.Payload = bytes.Clone(d.Payload)
	e.flight = append(e.flight, sent{Datagram: d, at: now, acks: e.rebuilt})
	e.inFlight += d.size()
	e.stats.Datagrams++
	e.countCrossings(&e.flight[len(e.flight)-1])
	out.Datagrams = append(out.Datagrams, d)
	return asks && packets > 0
}

// Room returns how many bytes of frames the limit on the datagrams' rate allows now, if they fill their datagrams.
// More would move the lane to the stream.
func (e *End) Room(now time.Duration) int {
	room := e.gate.room(now, e.allowance())
	datagrams := (room + fullPacket - 1) / fullPacket
	return max(room-datagrams*linksize.ThinOverhead, 0)
}

// OutageEnded lets datagrams resume. The losses of an outage say nothing about whether
// the path carries them, and would lengthen the pause with every flap of the link.
func (e *End) OutageEnded() {
	e.gate = gate{}
	e.lossyUntil = 0
}

// UseStream makes the next frame go on the stream.
func (e *End) UseStream() { e.useStream = true }

// skipTo appends the mark that makes the given frame the next one on the stream.
func (s *sender) skipTo(stream []byte, number uint64) []byte {
	if skipped := number - s.streamed - 1; skipped > 0 {
		stream = appendMark(stream, wire.RecordSkip, skipped)
	}
	s.streamed = number
	return stream
}

// acknowledge records the peer's cumulative acknowledgement.
func (s *sender) acknowledge(frames uint64) {
	s.acked = max(s.acked, frames)
	n := 0
	for n < len(s.flight) && s.flight[n].Number <= frames {
		if s.flight[n].Flags&(flagAsks|flagRepeat) == flagAsks {
			s.wasLate = false
		}
		n++
	}
	s.gate.passed += n
	s.land(n)
}

// land removes the first n datagrams from s.flight.
func (s *sender) land(n int) {
	for _, d := range s.flight[:n] {
		s.inFlight -= d.size()
	}
	s.flight = slices.Delete(s.flight, 0, n)
}
