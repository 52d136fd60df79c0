//go:build !slim

package framedesc

import (
	"sheaf/engine/aggregate/frametrace"
	"sheaf/parsers"
)

// maxFlows bounds the flows of a boundaries. At the bound, all are forgotten, and each counts as having had a gap.
const maxFlows = 1 << 16

// boundaries follows the TCP flows, to find the messages whose start a scanner has only guessed.
// A scanner guesses after a gap, in a retransmission and after unrecognised bytes. It can then take a piece of a
// login for a message, with the password as its topic or body. The zero value is ready for use.
type boundaries struct {
	flows        map[parsers.FlowKey]position
	hasForgotten bool
}

// A position describes the end of a flow's last segment.
type position struct {
	next  uint32 // next is the sequence number that follows.
	state alignment
}

// An alignment says whether a scanner knows where the messages begin.
type alignment uint8

const (
	aligned  alignment = iota
	lost               // All messages in the rest of the segment are guesses.
	guessing           // The current message is a guess. Another that begins at its end confirms the boundary.
)

// follow takes a flow's next segment, and reports for each of its spans whether that belongs to a guess. It calls
// isWhole to learn whether a doubtful segment consists of complete messages, which settles the doubt.
func (b *boundaries) follow(seg *parsers.Segment, spans []frametrace.Advice, isWhole func() bool) []bool {
	isSYN := seg.Flags&parsers.FlagSYN != 0
	last, isKnown := b.flows[seg.Key]
	if len(spans) == 0 && !isSYN && (isKnown || b.hasForgotten) {
		return nil
	}
	at := position{next: seg.Seq + uint32(len(seg.Payload())), state: last.state}
	switch {
	case isSYN:
		at.next++
		at.state = aligned
	case isKnown && seg.Seq != last.next, !isKnown && b.hasForgotten:
		at.state = lost
	}
	if at.state == lost && isWhole() {
		at.state = aligned
	}
	guesses := make([]bool, len(spans))
	isUnrecognised := false
	for i := range spans {
		isUnrecognised = parsers.ProtocolID(spans[i].Protocol) == parsers.Opaque
		if isUnrecognised {
			at.state = lost
		} else if at.state == guessing && !spans[i].Continued {
			at.state = aligned
		}
		guesses[i] = at.state != aligned
	}
	if at.state == lost && !isUnrecognised {
		at.state = guessing
	}
	b.store(seg.Key, at)
	return guesses
}

func (b *boundaries) store(key parsers.FlowKey, at position) {
	if b.flows == nil {
		b.flows = make(map[parsers.FlowKey]position)
	}
	if _, isKnown := b.flows[key]; !isKnown && len(b.flows) >= maxFlows {
		clear(b.flows)
		b.hasForgotten = true
	}
	b.flows[key] = at
}
