package thin

import (
	"bytes"
	"slices"
	"time"
)

const (
	// maxFlight is the most bytes in datagrams that are not acknowledged: QUIC's initial
	// window (RFC 9002 section 7.2).
	maxFlight = 10 * fullPacket
	// askAfter is how old a datagram may be, beyond a round trip, that nothing has
	// acknowledged, before the next one asks. Else a path that takes none would swallow
	// TCP's probes unnoticed, which are bare acknowledgements.
	askAfter = time.Second
	// For wary after a loss, either way, frames of crowd packets or more go on the stream,
	// which repairs a last one sooner: they hold up many, and have saved several times what
	// it costs. Without this, p99 of a fan-out over 50 ms that lose 1 % was 290 ms for 82.
	wary, crowd = time.Minute, 8
)

// A sender is the half of an End that writes.
type sender struct {
	written   uint64 // frames
	acked     uint64 // of these, how many the peer has rebuilt
	streamed  uint64 // number of the last one on the stream
	lacked    uint64 // number of the one that the peer last said it lacks
	flight    []sent // datagrams behind acked and streamed, in order
	inFlight  int    // their bytes on the link
	gate      gate
	waryUntil time.Duration
	useStream bool
}

type sent struct {
	Datagram
	at time.Duration
}

func (d Datagram) size() int { return Overhead + len(d.Payload) }

// Write adds the next frame, which has so many packets and is borrowed for the call, to out.
// It asks if its loss should be found out without another frame behind it. Write reports
// whether the peer will acknowledge the packets even if it has nothing else to say.
func (e *End) Write(out *Output, now time.Duration, frame []byte, packets int, asks bool) (awaited bool) {
	rtt := e.rtt()
	// A frame that came on the stream is not timed by its sender, so its answer must be.
	asks = asks || e.owed.surely || len(e.flight) > 0 && now-e.flight[0].at > askAfter+rtt
	e.owed = debt{}
	e.written++
	d := Datagram{Number: e.written}
	d.Payload, d.Flags = strip(frame, e.cfg.Padded)
	fits := len(d.Payload) <= MaxPayload && d.Number-e.acked <= Window && e.inFlight+d.size() <= maxFlight
	risky := packets >= crowd && now < e.waryUntil
	if e.cfg.Off || e.useStream || !e.gate.admits(now, rtt, d.size(), fits && !risky) {
		e.useStream = false
		e.repeat(out)
		out.Stream = append(e.skipTo(out.Stream, d.Number), frame...)
		return packets > 0
	}
	if asks {
		d.Flags |= flagAsks
	}
	d.Payload = bytes.Clone(d.Payload)
	e.flight = append(e.flight, sent{d, now})
	e.inFlight += d.size()
	e.stats.Datagrams++
	out.Datagrams = append(out.Datagrams, d)
	return asks && packets > 0
}

// UseStream makes the next frame go on the stream.
func (e *End) UseStream() { e.useStream = true }

// repeat hands the datagrams in flight over to the stream.
func (e *End) repeat(out *Output) {
	for _, s := range e.flight {
		before := e.skipTo(out.Stream, s.Number)
		out.Stream = appendFrame(before, s.Datagram)
		e.stats.Repeated++
		e.stats.BytesRepeated += uint64(len(out.Stream) - len(before))
	}
	e.land(len(e.flight))
}

// skipTo appends what tells that the frame of a number is the stream's next.
func (s *sender) skipTo(stream []byte, number uint64) []byte {
	if skipped := number - s.streamed - 1; skipped > 0 {
		stream = appendMark(stream, markSkip, skipped)
	}
	s.streamed = number
	return stream
}

// acknowledge notes that the peer has rebuilt so many frames.
func (s *sender) acknowledge(frames uint64) {
	s.acked = max(s.acked, frames)
	n := 0
	for n < len(s.flight) && s.flight[n].Number <= frames {
		n++
	}
	s.gate.passed += n
	s.land(n)
}

// land forgets the first n datagrams in flight.
func (s *sender) land(n int) {
	for _, d := range s.flight[:n] {
		s.inFlight -= d.size()
	}
	s.flight = slices.Delete(s.flight, 0, n)
}

// lackedAt returns when the datagram was sent that the peer says it lacks, or never.
func (s *sender) lackedAt() time.Duration {
	if len(s.flight) > 0 && s.flight[0].Number == s.lacked {
		return s.flight[0].at
	}
	return never
}

// unansweredAt returns when the first datagram that asks is taken for lost, or never. The
// round trip counts as in RFC 9002 section 6.1.2.
func (e *End) unansweredAt() time.Duration {
	size := 0
	for _, s := range e.flight {
		if size += s.size(); s.Flags&flagAsks != 0 {
			margin := grace
			if e.cfg.Margin != nil {
				margin = max(margin, e.cfg.Margin(size))
			}
			return s.at + e.rtt()*9/8 + Hold + margin
		}
	}
	return never
}
