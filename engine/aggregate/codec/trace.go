package codec

import "sheaf/engine/aggregate/frametrace"

// A recorder records the parts of each frame while the Decoder reads them. Most of its methods are called after the
// part that they name, and charge it with everything that was read since the previous charge.
type recorder struct {
	*codec
	frame *frametrace.Frame
	// bits and literals are the coder's position and its unread literals at the previous charge.
	bits     float64
	literals int
	hasBase  bool            // hasBase is set if a stored body predicts the current span.
	pending  frametrace.Span // pending is the record of the current span.
}

// Trace makes the Decoder record every frame in f. It serves sheaf's own tools.
func (d *Decoder) Trace(f *frametrace.Frame) { d.recorder = &recorder{codec: &d.codec, frame: f} }

// charge adds what was read since its last call to c.
func (t *recorder) charge(c *frametrace.Cost) {
	bits := t.coder.Cost()
	literals := len(t.coder.Literals)
	c.Bits += bits - t.bits
	c.Literals += t.literals - literals
	t.bits = bits
	t.literals = literals
}

func (t *recorder) current() *frametrace.Group { return &t.frame.Groups[len(t.frame.Groups)-1] }

func (t *recorder) begin() {
	t.bits = t.coder.Cost()
	t.literals = len(t.coder.Literals)
}

func (t *recorder) head() { t.charge(&t.frame.Head) }

func (t *recorder) end() {
	t.head()
	t.frame.WorkPadded = !t.coder.Complete()
}

func (t *recorder) shape() {
	t.frame.Groups = append(t.frame.Groups, frametrace.Group{})
	t.charge(&t.current().Shape)
}

func (t *recorder) members(g *Group) {
	out := t.current()
	t.charge(&out.Members)
	for i := range g.Members {
		out.New += b2i(g.Members[i].fresh)
	}

	switch g.source {
	case sourceNone:
		return
	case sourceSet:
		out.List = frametrace.Recipients
	case sourceExpected:
		out.List = frametrace.Owing
	}

	for _, present := range t.present {
		out.Listed += b2i(present)
	}
}

func (t *recorder) template(s *Span) {
	t.hasBase = len(t.base(s)) > 0
	t.pending = frametrace.Span{}
	t.charge(&t.pending.Cost)
}

func (t *recorder) sharedBytes(s *Span) {
	span := &t.pending
	t.charge(&span.Body)
	span.Bits += span.Body.Bits
	span.Literals += span.Body.Literals

	switch {
	case s.depth >= 0:
	case s.literal || !t.mixes():
		span.HasHeader = true
	default:
		span.Body.Bits -= t.topic
	}
}

func (t *recorder) span(s *Span) {
	t.pending.Coding = t.coding(s)
	t.charge(&t.pending.Cost)
	out := t.current()
	out.Spans = append(out.Spans, t.pending)
}

// coding returns how the body of a decoded span was sent.
func (t *recorder) coding(s *Span) frametrace.Coding {
	switch {
	case s.depth >= 0:
		return frametrace.Repeated
	case s.literal && s.Literals < len(s.Body):
		return frametrace.Copied
	case s.literal:
		return frametrace.Literal
	case t.hasBase:
		return frametrace.Changed
	}
	return frametrace.Modelled
}

// readColumns does the work of codeColumns, and records each column.
func (t *recorder) readColumns(g *Group) error {
	out := t.current()
	for _, c := range columns {
		if !c.has(g.Kind) {
			continue
		}
		if err := c.code(t.codec, g); err != nil {
			return err
		}

		column := frametrace.Column{Name: c.name}
		t.charge(&column.Cost)
		out.Columns = append(out.Columns, column)
	}
	return nil
}
