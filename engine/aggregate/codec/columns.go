package codec

import (
	"sheaf/engine/aggregate/model"
	"sheaf/parsers"
)

// columns lists the header fields in the order in which they are coded. A column is one field of all members of a
// group, coded as differences from each flow's prediction.
var columns = [...]struct {
	name string
	has  func(Kind) bool // has reports whether groups of a kind have the field.
	code func(*codec, *Group) error
}{
	{"layout", all, (*codec).codeLayouts},
	{"opaque options", all, (*codec).codeOpaque},
	{"IPv4 identification", Kind.v4, (*codec).codeID},
	{"IPv6 flow label", Kind.v6, (*codec).codeLabel},
	{"sequence number", Kind.TCP, (*codec).codeSeq},
	{"acknowledgement number", Kind.TCP, (*codec).codeAck},
	{"SACK blocks", Kind.TCP, (*codec).codeSacks},
	{"window", Kind.TCP, (*codec).codeWindow},
	{"TSval", Kind.TCP, (*codec).codeTSval},
	{"TSecr", Kind.TCP, (*codec).codeTSecr},
	{"checksums", all, (*codec).codeSums},
	{"holes", all, (*codec).codeValues},
}

func all(Kind) bool { return true }

// columnsOf lists the columns of each kind of group. It is precomputed because calling has for each column took 5
// % of the time for small groups.
var columnsOf = func() (of [IP6 + 1][]func(*codec, *Group) error) {
	for k := range of {
		for _, c := range columns {
			if c.has(Kind(k)) {
				of[k] = append(of[k], c.code)
			}
		}
	}
	return of
}()

// codeColumns codes the header fields of a group's members and the per-flow values in their payloads.
func (x *codec) codeColumns(g *Group) error {
	for _, code := range columnsOf[g.Kind] {
		if err := code(x, g); err != nil {
			return err
		}
	}
	return nil
}

// Each function that codes a column has three steps. The encoder computes the residuals, which are the differences
// between the members' values and their predictions. Both ends then code the residuals, and both add them to the
// predictions to obtain the values.

// knownMembers returns the members whose field values are already known: all of them in the encoder, and none in
// the decoder.
func (x *codec) knownMembers(g *Group) []Member {
	if x.coder.Reading() {
		return nil
	}
	return g.Members
}

// column returns a zeroed buffer for the residuals of n members. It is valid until the next call.
func (x *codec) column(n int) []int64 {
	if cap(x.residuals) < n {
		x.residuals = make([]int64, n, 2*n)
	}
	x.residuals = x.residuals[:n]
	clear(x.residuals)
	return x.residuals
}

// codeLabel codes the IPv6 flow label, which is predicted to be unchanged.
func (x *codec) codeLabel(g *Group) error {
	res := x.column(len(g.Members))
	for i := range x.knownMembers(g) {
		mb := &g.Members[i]
		res[i] = int64(int32(mb.label - mb.context.label))
	}

	x.models.label[g.payload].Code(&x.coder, res)

	for i := range g.Members {
		mb := &g.Members[i]
		mb.label = mb.context.label + uint32(res[i])
	}
	return nil
}

// codeID codes the IPv4 identification. It is predicted to rise by one if it changed last time, and to stay the
// same otherwise. This suits hosts with a counter for each flow (7, 8, 9) and hosts that do not use the field (0,
// 0, 0; RFC 6864).
func (x *codec) codeID(g *Group) error {
	res := x.column(len(g.Members))
	for i := range g.Members {
		mb := &g.Members[i]
		if !mb.fresh {
			res[i] = int64(int16(mb.id - mb.context.predictID()))
		} else if x.coder.Bool(&x.models.zeroID, mb.id == 0) {
			mb.id = 0
		} else {
			mb.id = uint16(x.coder.Bits(uint64(mb.id), 16)) // A flow's first value is random.
		}
	}

	x.models.id[g.payload].Code(&x.coder, res)

	for i := range g.Members {
		if mb := &g.Members[i]; !mb.fresh {
			mb.id = mb.context.predictID() + uint16(res[i])
		}
	}
	return nil
}

func (f *context) predictID() uint16 { return f.id + f.idStep }

// codeSeq codes the sequence number, which is predicted to be the end of the flow's previous segment.
func (x *codec) codeSeq(g *Group) error {
	res := x.column(len(g.Members))
	for i := range g.Members {
		mb := &g.Members[i]
		if base, ok := x.predictSeq(mb.context); ok {
			res[i] = int64(int32(mb.seq - base))
		} else {
			mb.seq = uint32(x.coder.Bits(uint64(mb.seq), 32))
		}
	}

	x.models.seq[g.payload].Code(&x.coder, res)

	for i := range g.Members {
		mb := &g.Members[i]
		if base, ok := x.predictSeq(mb.context); ok {
			mb.seq = base + uint32(res[i])
		}
	}
	return nil
}

// predictSeq returns a flow's next sequence number, or false if it cannot be predicted. A flow that is first seen
// in mid-connection is predicted to continue at the last acknowledgement number of the reverse direction.
func (s *state) predictSeq(f *context) (uint32, bool) {
	if f.started {
		return f.end, true
	}
	if v := s.view(f); v != nil && v.hasAck {
		return v.ack, true
	}
	return 0, false
}

// These selectors say where an acknowledgement number comes from.
const (
	ackEdge  = 0 // 0 to 3 select the end of a recent segment of the reverse direction, newest first.
	ackSame  = 4 // The number is unchanged.
	ackOther = 5 // The difference from the previous number follows.
)

// predictAck returns the acknowledgement number that a selector stands for, or false if it has no value. If the
// last segments of the reverse direction ended at 900, 800 and 700, selectors 0 to 4 give 900, 800, 700, nothing,
// and the flow's previous number. A host that acknowledges every second segment then always uses selector 0, and
// one that lags by a segment always uses selector 1.
func (s *state) predictAck(f *context, selector int) (uint32, bool) {
	v := s.view(f)
	switch {
	case selector == ackSame:
		return f.ack, true
	case v == nil || v.count == 0:
		// No segment of the reverse direction is known, so selector 0 stands for an unchanged number.
		return f.ack, selector == ackEdge
	case selector < v.count && selector < ackSame:
		return v.edges[selector].end, true
	}
	return 0, false
}

// codeAck codes the acknowledgement number, which is usually the end of the newest segment in the reverse
// direction.
func (x *codec) codeAck(g *Group) error {
	x.codeSelectors(len(g.Members), selectedField{
		column: &x.models.ack[g.payload], explicit: &x.models.ackOther[g.payload], other: ackOther,
		field:   func(i int) *uint32 { return &g.Members[i].ack },
		predict: func(i, selector int) (uint32, bool) { return x.predictAck(g.Members[i].context, selector) },
		base:    func(i int) uint32 { return g.Members[i].context.ack },
	})
	return nil
}

// A selectedField describes a header field that has several likely values. A selector is the index of one of them.
// The functions take the index of a member of the group.
type selectedField struct {
	column *model.Column // model for the selectors
	// explicit is the model for the differences from base, which are coded if no selector matches.
	explicit *model.Column
	// other is the number of likely values, and the selector that means none of them.
	other   int
	field   func(i int) *uint32                       // returns the member's field
	predict func(i, selector int) (v uint32, ok bool) // returns the selector's value, or false if it has none
	base    func(i int) uint32
}

// selector returns the first selector that matches the i-th member's field, or w.other if none does.
func (w *selectedField) selector(i int) int {
	for selector := range w.other {
		if v, ok := w.predict(i, selector); ok && v == *w.field(i) {
			return selector
		}
	}
	return w.other
}

// codeSelectors codes a field of n members as the index of one of its likely values. A field that matches none of
// them is then coded as a difference from w.base. For example, an ACK for the newest segment has selector 0, an
// ACK for the one before has selector 1, and an ACK for part of a segment has selector 5 and a difference.
func (x *codec) codeSelectors(n int, w selectedField) {
	res := x.column(n)
	if !x.coder.Reading() { // The search is slow, and the decoder does not need it.
		for i := range res {
			res[i] = int64(w.selector(i))
		}
	}

	w.column.Code(&x.coder, res)

	x.explicit = x.explicit[:0]
	for i := range res {
		if res[i] < 0 || res[i] >= int64(w.other) {
			x.explicit = append(x.explicit, int64(int32(*w.field(i)-w.base(i))))
		} else if x.coder.Reading() {
			*w.field(i), _ = w.predict(i, int(res[i]))
		}
	}
	if len(x.explicit) == 0 {
		return
	}

	w.explicit.Code(&x.coder, x.explicit)
	k := 0
	for i := range res {
		if res[i] < 0 || res[i] >= int64(w.other) {
			*w.field(i) = w.base(i) + uint32(x.explicit[k])
			k++
		}
	}
}

// codeWindow codes the receive window. It is predicted to stay the same, or to grow by the same step if it grew
// last time. Window scaling starts after the SYN (RFC 7323 section 2.2), so the first scaled window is predicted
// from the last flow that passed that point.
func (x *codec) codeWindow(g *Group) error {
	res := x.column(len(g.Members))
	for i := range x.knownMembers(g) {
		mb := &g.Members[i]
		res[i] = int64(int16(mb.window - x.predictWindow(mb.context, g.Flags)))
	}

	x.models.window[g.payload].Code(&x.coder, res)

	for i := range g.Members {
		mb := &g.Members[i]
		mb.window = x.predictWindow(mb.context, g.Flags) + uint16(res[i])
	}
	return nil
}

// predictWindow returns a flow's next receive window. For example, 501 and then 503 predict 505.
func (s *state) predictWindow(f *context, flags uint8) uint16 {
	switch {
	case !f.started:
		return s.freshWindow
	case f.firstAfterSYN(flags):
		return s.openWindow
	default:
		return f.window + f.step
	}
}

// firstAfterSYN reports whether a segment with these flags is the first after the flow's SYN.
func (f *context) firstAfterSYN(flags uint8) bool { return f.syn && flags&parsers.FlagSYN == 0 }
