package codec

import (
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// A well-predicted binary decision costs almost no bits, so the length of a control field does not bound its
// decoding time. Each frame therefore has a work budget (SPEC.md 7.2). Work is counted in decisions of the
// arithmetic coder, which take 8 to 25 ns each, and other slow steps are charged as an equivalent number. Both
// ends count in the same way. An encoder that exceeds the budget raises it by padding the control field with
// zeros, so its frames are never rejected.
const (
	workFree       = 256 // allowance for each frame, which covers its head
	workPerControl = 64  // allowance for each byte of the control field
	workPerByte    = 8   // allowance for each byte of the packets; the test captures need up to 6

	// workBytes bounds the packet bytes that earn an allowance. A frame has more only if it holds copies, which
	// take no decisions.
	workBytes = 1 << 18
	// MaxWork bounds the work of any frame. It is the allowance for a control field of half the largest frame
	// size.
	MaxWork = workPerControl * wire.MaxFrame / 2
	// copiedPerWork is how many bytes of a stored body can be copied in the time of one decision.
	copiedPerWork = 64
)

// minControl returns the shortest control field that is allowed for a frame with the given work and total packet
// bytes.
func minControl(work, packets int) int {
	over := work - workFree - workPerByte*min(packets, workBytes)
	return (max(over, 0) + workPerControl - 1) / workPerControl
}

var errWork = pastLimit("work of a frame")

// checkWork returns an error in the decoder as soon as the frame can no longer finish within its work budget.
func (x *codec) checkWork() error {
	// The packets' total length is not known yet, so the check assumes the largest allowance that they can earn.
	if w := x.coder.Work; w > workPerByte*workBytes && x.coder.Reading() &&
		(w > MaxWork || minControl(w, workBytes) > x.length) {
		return errWork
	}
	return nil
}

// Work returns the number of binary decisions, or their equivalent, spent on the current or last frame.
func (x *codec) Work() int { return x.coder.Work }

// Two rules keep an Encoder below MaxWork. Its caller ends a frame when the worst-case work of the segments
// reaches FullWork. The Encoder also stops modelling bodies, whose work cannot be predicted, once it has done
// editWork. The worst cases below assume that an n-bit number takes 2n decisions, and 5 more in a column.
const (
	// packetWork covers a packet's headers: 96 for the group's properties and the CID, 16 for candidates, 640 for
	// a flow key, 48 for a layout's lengths, 432 for seven columns and 624 for eight SACK edges.
	packetWork = 1856
	// headerWork covers one byte of a layout and its options, or of TLS keys.
	headerWork = 9
	// spanWork is 96 for a span's template, length and number of holes, plus a copy of its base.
	spanWork = 96 + maxBody/copiedPerWork
	// valueWork covers one hole: 44 for its position, and 134 for a number or the overhead of a string.
	valueWork = 180
	// textWork covers one byte of a string. Sent as a literal, that byte takes frame space that the control field
	// could otherwise have used to raise the budget.
	textWork = 8 + workPerControl

	editWork = 1 << 21
	// lastEditWork covers the one edit that crosses editWork. Every second byte of its base can be a number that
	// takes 128 decisions, and no byte of the new body takes more than 20.
	lastEditWork = maxBody/2*(128+4) + 20*wire.MaxPacket
	// pairsWork covers the frame's head, including the announced pairs of flows.
	pairsWork = workFree + 2*20*maxPairs
	// segmentWork is the largest value that MostWork can return.
	segmentWork = packetWork + headerWork*(maxHeader+maxSecrets) +
		MaxSpans*(spanWork+parsers.MaxHoles*valueWork) + textWork*wire.MaxPacket

	// FullWork is the sum of MostWork at which the caller must stop adding segments to a frame.
	FullWork = MaxWork - editWork - lastEditWork - pairsWork - segmentWork
)

// MostWork returns the worst-case work that a segment adds to a frame, excluding modelled bodies. header is the
// length of its headers and TLS keys, and first says whether it starts a new group.
func MostWork(header int, spans []parsers.Span, first bool) int {
	n := packetWork + headerWork*header
	if first {
		n += spanWork * max(len(spans), 1)
	}

	for i := range spans {
		s := &spans[i]
		for k := range s.NumHoles {
			n += valueWork
			if s.Holes[k].Kind == parsers.HoleText {
				n += textWork * s.Holes[k].Len
			}
		}
	}
	return n
}

// editBudgetSpent reports whether the encoder must stop modelling bodies in this frame.
func (x *codec) editBudgetSpent() bool { return x.coder.Work > editWork }

// padForWork appends zeros to the control field, which begins at control[start], until the frame's work budget
// covers the work done.
func (e *Encoder) padForWork(control []byte, start int, groups []Group) []byte {
	lacks := func(packets int) int { return minControl(e.coder.Work, packets) - (len(control) - start) }

	packets := 0
	for i := range groups {
		g := &groups[i]
		if g.Kind == Verbatim {
			packets += g.Size(0)
		}
		for k := range g.Members {
			if lacks(packets) <= 0 { // This is nearly always true before the first packet.
				return control
			}
			packets += g.HeaderLen(k) + g.Size(k)
		}
	}

	return append(control, make([]byte, max(lacks(packets), 0))...)
}
