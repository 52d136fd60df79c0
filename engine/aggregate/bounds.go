package aggregate

import (
	"fmt"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// ErrLength tells that bytes cannot be one IP packet: there are none, or more than
// wire.MaxPacket, as in a jumbogram (RFC 2675) or a super-segment (BIG TCP).
var ErrLength = fmt.Errorf("aggregate: an IP packet has 1 to %d bytes", wire.MaxPacket)

// maxStore bounds the bodies of one frame, which may all become literals.
const maxStore = wire.MaxFrame / 4

const (
	// frameOverhead and packetOverhead are how many bytes a frame can be longer than
	// its packets together, at most, where each packet is unlike all before and of a
	// flow of its own.
	frameOverhead  = 16
	packetOverhead = 40
	// maxContent bounds what a frame can come to: the next packet fits as well.
	maxContent = wire.MaxFrame - wire.MaxPacket - packetOverhead - frameOverhead
)

// fills tells whether the next packet might go past what a frame can hold.
func (m *Merger) fills() bool {
	p, l, packets := &m.pending, &m.cfg.Limits, m.scheduler.Packets()
	return packets >= int(l.Packets) || packets >= int(l.Flows) || p.bytes > int(l.Bytes)-wire.MaxPacket ||
		len(p.store) >= maxStore || len(p.store)+p.beside >= maxContent || p.work >= codec.FullWork
}

// Content estimates the size of the next frame before compression. Each distinct payload
// counts once, and each packet as one more byte.
func (m *Merger) Content() int { return len(m.pending.store) + m.scheduler.Packets() }

// fold makes one opaque span of those that a segment has too many.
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
