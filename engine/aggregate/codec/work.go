package codec

import (
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// A decision that comes as its model has learned costs next to no bits, so the length of a
// control field does not bound the time that it takes to read. A budget does (SPEC.md 7.2).
// Work is counted in decisions, of 8 to 25 ns each; what takes time without any is charged
// as some. Both ends count alike, and a writer pays for what is over with zeros behind its
// control field: so it is never refused.
const (
	workFree       = 256 // for each frame: its head
	workPerControl = 64  // for each byte of the control field
	workPerByte    = 8   // for each byte of the packets; captures need up to 6

	// workBytes is how many bytes of packets count: a frame has more only as copies, which
	// take no decisions.
	workBytes = 1 << 18
	// MaxWork bounds the work of a frame, whatever its length: half of the longest pays for it.
	MaxWork = workPerControl * wire.MaxFrame / 2
	// copiedPerWork is how many bytes of a base are copied in the time of a decision.
	copiedPerWork = 64
)

// leastControl returns how many bytes a control field has at least, for its work and the
// bytes of its packets.
func leastControl(work, packets int) int {
	over := work - workFree - workPerByte*min(packets, workBytes)
	return (max(over, 0) + workPerControl - 1) / workPerControl
}

var errWork = pastLimit("work of a frame")

// affords tells a reader whether the frame could still come out within its budget.
func (x *codec) affords() error {
	if w := x.coder.Work; w > workPerByte*workBytes && x.coder.Reading() && (w > MaxWork || leastControl(w, workBytes) > x.length) {
		return errWork
	}
	return nil
}

// Work returns that of the last frame, as far as it was coded.
func (x *codec) Work() int { return x.coder.Work }

// An Encoder stays below MaxWork because its caller ends a frame by what the parts of it can
// come to at most, and because it makes no more edits, whose work nobody knows beforehand,
// once it has done editWork. A number of n bits takes 2n decisions, and 5 more in a column.
const (
	// Shape and CID 96, 16 candidates, a key 640, a layout's lengths 48, seven columns 432,
	// eight edges of SACK blocks 624.
	packetWork = 1856
	// A byte of a layout and of its runs, or of secrets.
	headerWork = 9
	// Template, length and number of holes 96; a copy of the base.
	spanWork = 96 + maxBody/copiedPerWork
	// Where the hole is 44; a number 134, or what is around a text.
	valueWork = 180
	// A byte of a text, which as a literal would take the place of a byte that pays.
	textWork = 8 + workPerControl

	editWork = 1 << 21
	// lastEditWork is for the edit that passes editWork: every other byte of a base can be a
	// number, of 128 decisions, and no byte of a body takes more than 20.
	lastEditWork = maxBody/2*(128+4) + 20*wire.MaxPacket
	// pairsWork is for the head.
	pairsWork = workFree + 2*20*maxPairs
	// segmentWork is the most that MostWork returns.
	segmentWork = packetWork + headerWork*(maxHeader+maxSecrets) + MaxSpans*(spanWork+parsers.MaxHoles*valueWork) + textWork*wire.MaxPacket

	// FullWork is the sum of MostWork at which a frame takes no more segments.
	FullWork = MaxWork - editWork - lastEditWork - pairsWork - segmentWork
)

// MostWork returns the most work that a segment adds to a frame, edits aside: it has so many
// bytes of headers and secrets, and these spans, and is the first of its group or not.
func MostWork(header int, spans []parsers.Span, first bool) int {
	n := packetWork + headerWork*header
	if first {
		n += spanWork * max(len(spans), 1)
	}
	for i := range spans {
		s := &spans[i]
		for k := range s.NumHoles {
			if n += valueWork; s.Holes[k].Kind == parsers.HoleText {
				n += textWork * s.Holes[k].Len
			}
		}
	}
	return n
}

// spent tells a writer to make no more edits in this frame.
func (x *codec) spent() bool { return x.coder.Work > editWork }

// pay appends zeros to the control field of some groups, which begins at start, until it is
// long enough for its work.
func (e *Encoder) pay(control []byte, start int, groups []Group) []byte {
	lacks := func(packets int) int { return leastControl(e.coder.Work, packets) - (len(control) - start) }
	packets := 0
	for i := range groups {
		g := &groups[i]
		if g.Kind == Verbatim {
			packets += g.Size(0)
		}
		for k := range g.Members {
			if lacks(packets) <= 0 { // nearly always before the first
				return control
			}
			packets += g.HeaderLen(k) + g.Size(k)
		}
	}
	return append(control, make([]byte, max(lacks(packets), 0))...)
}
