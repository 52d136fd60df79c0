package thin

import (
	"slices"
	"time"
)

// maxRepeats is the most datagrams that are repeated as datagrams. For more, their overhead exceeds that
// of the stream, with its acknowledgements and the reports that follow.
const maxRepeats = 4

// resendLost sends the datagrams in flight again if one is known or presumed to be lost. It reports whether
// they went on the stream.
func (e *End) resendLost(out *Output, now time.Duration) (streamed bool) {
	lacked := e.lackedAt() <= now
	late := e.unansweredAt() <= now
	if !lacked && !late && e.missedAnswerAt() > now {
		return false
	}
	e.stats.Losses++
	if e.hasLostCrossing(now) {
		e.stats.LostCrossings++
	}
	e.lossyUntil = now + lossMemory
	e.lacked = 0
	e.missedAnswer = 0

	// If two answers in a row are late, the round trip may have grown. Only the stream measures it.
	lateAgain := late && e.wasLate
	if !lateAgain && e.canRepeat() && e.gate.admits(now, e.allowance(), e.inFlight, true) {
		e.wasLate = e.wasLate || late
		// The peer reports a gap only once. If it has missed an answer, its own timer runs.
		e.repeat(out, now, lacked)
		return false
	}
	e.wasLate = false
	e.gate.lost(now)
	e.moveToStream(out)
	return true
}

// canRepeat reports whether the datagrams in flight may be sent as datagrams again. A frame's number is its
// nonce, so it has only one repeat. Until a datagram has been acknowledged, the path may drop all of them.
func (e *End) canRepeat() bool {
	hasRepeats := e.flight[0].Flags&flagRepeat != 0
	return len(e.flight) <= maxRepeats && !hasRepeats && e.gate.passed > 0
}

// repeat sends a second datagram for each one in flight. With asks, the last requests an acknowledgement.
func (e *End) repeat(out *Output, now time.Duration, asks bool) {
	if asks {
		e.flight[len(e.flight)-1].Flags |= flagAsks
	}
	for i := range e.flight {
		s := &e.flight[i]
		s.Flags |= flagRepeat
		s.at = now
		e.countCrossings(s)
		out.Datagrams = append(out.Datagrams, s.Datagram)
	}
	e.stats.Repeated += uint64(len(e.flight))
	e.stats.BytesRepeated += uint64(e.inFlight)
}

// moveToStream hands the datagrams in flight over to the stream.
func (e *End) moveToStream(out *Output) {
	for _, s := range e.flight {
		before := e.skipTo(out.Stream, s.Number)
		out.Stream = appendFrame(before, s.Datagram)
		e.stats.BytesRepeated += uint64(len(out.Stream) - len(before))
		if s.Flags&flagRepeat == 0 {
			e.stats.Repeated++
		}
	}
	e.land(len(e.flight))
}

// answerMissed records that the peer has repeated a frame which this end has acknowledged. The first datagram
// that did so counts as lost, unless it may have crossed the repeat.
func (e *End) answerMissed(now time.Duration, repeated uint64) {
	i := slices.IndexFunc(e.flight, func(s sent) bool { return s.acks >= repeated })
	if i >= 0 && now-e.flight[i].at >= e.rtt() {
		e.missedAnswer = e.flight[i].Number
	}
}

// missedAnswerAt returns the send time of the first datagram in flight if the peer has missed an answer, or never.
func (s *sender) missedAnswerAt() time.Duration {
	if len(s.flight) > 0 && s.flight[0].Number <= s.missedAnswer {
		return s.flight[0].at
	}
	return never
}

// lackedAt returns the send time of the datagram that the peer reported missing, or never.
func (s *sender) lackedAt() time.Duration {
	if len(s.flight) > 0 && s.flight[0].Number == s.lacked {
		return s.flight[0].at
	}
	return never
}

// unansweredAt returns when the first datagram that requested an acknowledgement is declared
// lost (RFC 9002 section 6.1.2), or never.
func (e *End) unansweredAt() time.Duration {
	size := 0
	for _, s := range e.flight {
		size += s.size()
		if s.Flags&flagAsks != 0 {
			margin := grace
			if e.cfg.Margin != nil {
				margin = max(margin, e.cfg.Margin(size))
			}
			return s.at + e.rtt()*9/8 + s.hold() + margin
		}
	}
	return never
}
