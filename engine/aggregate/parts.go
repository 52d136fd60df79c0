package aggregate

import (
	"time"

	"sheaf/engine/aggregate/codec"
)

// CanEncodePart reports whether packets are pending and none of them begins a flow. A new flow may evict another, which
// must not return within the same frame.
func (m *Merger) CanEncodePart() bool { return len(m.pending.list) > 0 && m.pending.newFlows == 0 }

// EncodePart encodes the pending packets without ending their frame, and returns the frame's size so far, before zstd
// and padding. The caller can thus decide by the real size whether to Add further packets. It must Flush before it uses
// the Lane's Expander again.
//
// EncodePart may be called only if [Merger.CanEncodePart] reports true.
func (m *Merger) EncodePart(now time.Duration) (size int) {
	p := &m.pending
	size = m.encoder.EncodePart(m.pendingFrame(now, nil), m.control[:0], m.bodies[:0])
	p.barrier = groupNumber(len(p.list)) // An encoded group can take no more members.
	p.cutLogins = cutLogins{}
	return frameOverhead + size
}

// pendingFrame returns the encoder's input for the pending packets.
func (m *Merger) pendingFrame(now time.Duration, reuse []codec.CID) codec.Frame {
	return codec.Frame{Now: now, Groups: m.pending.list, Reuse: reuse, Slack: m.cfg.Window + maxLate - m.late}
}
