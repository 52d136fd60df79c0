package aggregate

import (
	"fmt"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// ErrLength reports a packet that is empty or longer than wire.MaxPacket, such as a jumbogram (RFC 2675) or a BIG
// TCP segment.
var ErrLength = fmt.Errorf("aggregate: an IP packet has 1 to %d bytes", wire.MaxPacket)

// maxStore bounds the message bodies of one frame, which may all become literals.
const maxStore = wire.MaxFrame / 4

const (
	// A frame can be longer than its packets by at most frameOverhead bytes, plus packetOverhead for each packet.
	// That happens if every packet is incompressible and starts a new flow.
	frameOverhead  = 16
	packetOverhead = 40
	// maxContent is the worst-case frame size that still leaves room for one more packet.
	maxContent = wire.MaxFrame - wire.MaxPacket - packetOverhead - frameOverhead
)

// full reports whether another packet could exceed one of the frame's limits.
func (m *Merger) full() bool {
	p := &m.pending
	l := &m.cfg.Limits
	packets := m.scheduler.Packets()

	// Each packet may belong to a different flow, so the limit on flows applies to packets too.
	atLaneLimit := packets >= int(l.Packets) || packets >= int(l.Flows) || p.bytes > int(l.Bytes)-wire.MaxPacket
	atSizeLimit := len(p.store) >= maxStore || len(p.store)+p.overhead >= maxContent
	atWorkLimit := p.work >= codec.FullWork || p.sliced
	return atLaneLimit || atSizeLimit || atWorkLimit
}

// Content estimates the size of the next frame before compression. Each distinct payload
// counts once, and each packet as one more byte.
func (m *Merger) Content() int { return len(m.pending.store) + m.scheduler.Packets() }

// Fills reports whether a frame whose Content the caller limits should end. The pieces of a long password or token do
// not count while one is missing, because only a frame with all of them can refer to an earlier login's.
func (m *Merger) Fills(limit int) bool { return m.Content()-m.pending.cutLogins.allowance() >= limit }

// fold merges a segment's spans beyond the codec's limit into one opaque span.
func fold(spans []parsers.Span) []parsers.Span {
	if len(spans) <= codec.MaxSpans {
		return spans
	}

	rest := 0
	for i := codec.MaxSpans - 1; i < len(spans); i++ {
		rest += spans[i].Len
	}
	return append(spans[:codec.MaxSpans-1], parsers.OpaqueSpan(rest))
}
