package aggregate

import (
	"github.com/cespare/xxhash/v2"

	"sheaf/internal/base/splitmark"
	"sheaf/parsers"
)

// A broker keeps the retained message that it reads last. A client's retained message therefore joins no group before
// the last one that has a retained message on its topic. The members of one group may change places, because their
// payloads are equal.

// retainedOrder holds the frame's last group with a retained message, by a hash of the topic. A topic that shares its
// slot with another may be kept out of a group for nothing, which costs a few bytes.
type retainedOrder [1 << 8]groupNumber

// slot returns the slot of a span's topic, or nil unless the span identifies a retained message.
func (o *retainedOrder) slot(s *parsers.Span) *groupNumber {
	if !s.Retained || len(s.Event) == 0 {
		return nil
	}
	return &o[xxhash.Sum64(s.Event)%uint64(len(o))]
}

// A supersedingObserver is an Observer of a lane with split mode, whose streams know which messages follow.
type supersedingObserver interface {
	// IsSuperseded reports whether the retained messages in the current segment of split mode need no order.
	IsSuperseded() bool
}

// lastRetained returns the last group with a retained message that the current segment must not overtake, or 0.
func (m *Merger) lastRetained(f *flow) (n groupNumber) {
	for i := range m.spans {
		if last := m.pending.retained.slot(&m.spans[i]); last != nil && !f.isServer {
			n = max(n, *last)
		}
	}
	if n == 0 || !splitmark.IsSegment(m.seg.Packet) {
		return n
	}

	// If many devices alternate between a few values, keeping all of them in order would cost a quarter more bytes.
	if o, ok := m.cfg.Observer.(supersedingObserver); ok && o.IsSuperseded() {
		return 0
	}
	return n
}

// noteRetained records the current segment's retained messages, once it has joined the group f.group.
func (m *Merger) noteRetained(f *flow) {
	for i := range m.spans {
		if last := m.pending.retained.slot(&m.spans[i]); last != nil && !f.isServer {
			*last = max(*last, f.group)
		}
	}
}

// isServer reports whether a flow's first packet shows that its sender is a server. The copies of a broker's retained
// message go to different clients, and need no order.
func (m *Merger) isServer(f *flow, flags uint8) bool {
	if flags&parsers.FlagSYN != 0 {
		return flags&parsers.FlagACK != 0
	}
	return m.cfg.Registry != nil && m.cfg.Registry.IsServerPort(f.Key.SrcPort)
}
