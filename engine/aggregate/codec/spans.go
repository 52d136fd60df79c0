package codec

import (
	"slices"

	"sheaf/engine/aggregate/internal/mix"
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// A payloadCoding tracks progress through the spans of a group's payload.
type payloadCoding struct {
	number int             // the number of spans
	left   int             // how many more bytes the payload may have
	before *templateNumber // points to the prediction of the next span's template; nil if there is none

	// sender is the CID index plus one for a group with a single member, and 0 for all other groups.
	sender   uint32
	previous templateNumber // previous is the template of the sender's previous span.
	trail    *trail
	last     bool // last reports whether the current span ends the payload.
}

// codeSpanCount codes how many spans a group has.
func (x *codec) codeSpanCount(g *Group) (p payloadCoding, err error) {
	md := x.models
	p.number = len(g.Spans)
	if x.coder.Bool(&md.oneSpan[b2i(g.single)], p.number == 1) {
		p.number = 1
	} else {
		p.number = int(md.spans.Uint(&x.coder, uint64(p.number)))
	}
	if p.number < 1 || p.number > MaxSpans {
		return p, invalid("number of spans")
	}

	p.left = wire.MaxPacket
	p.before = x.before(g)
	p.previous = x.lastTemplate
	p.trail = &x.groupTrail
	if f := g.first(); g.single && f != nil {
		p.sender = g.Members[0].cid.index() + 1
		p.previous = f.template
		p.trail = &f.trail
	}
	return p, nil
}

// before returns a pointer to the prediction of a group's first template, which is the successor recorded in the
// previous template. For a single segment, the previous template is that of the flow's last span. For a group with
// several members, it is that of the last such group. The result is nil if there is no previous template.
func (x *codec) before(g *Group) *templateNumber {
	if g.single {
		if f := g.first(); f != nil && x.templates.holds(f.template) {
			return &x.templates.at(f.template).next
		}
	} else if x.templates.holds(x.lastTemplate) {
		return &x.templates.at(x.lastTemplate).follow
	}
	return nil
}

// first returns the context of the first member, or nil if the group has no members yet.
func (g *Group) first() *context {
	if len(g.Members) == 0 {
		return nil
	}
	return g.Members[0].context
}

// codeTemplate codes which template the i-th span belongs to. For a new template it codes the base, an existing
// template whose body predicts the first one. The predicted template is the one that followed the previous
// template last time, because a sensor that sends humidity after temperature does so every time.
func (x *codec) codeTemplate(g *Group, p *payloadCoding, i int) error {
	md := x.models
	s := g.span(i)
	which := b2i(g.single)
	if i > 0 {
		which = 2
	}
	p.last = i == p.number-1

	if x.mixes() {
		return x.codeMixedTemplate(s, p, which)
	}

	if p.before != nil && x.templates.holds(*p.before) &&
		x.coder.Bool(&md.templateGuess[which], s.known && s.template == *p.before) {
		s.template = *p.before
		s.known = true
		return nil
	}

	size := uint32(len(x.templates.table))
	s.known = !x.coder.Bool(&md.templateNew, !s.known)
	switch {
	case s.known:
		s.template = templateAt(x.coder.Index(s.template.index(), size))
		if !x.templates.holds(s.template) {
			return invalid("template unknown")
		}
	case x.coder.Bool(&md.based, !s.base.none()):
		s.base = templateAt(x.coder.Index(s.base.index(), size))
		if !x.templates.holds(s.base) {
			return invalid("base of a template unknown")
		}
	default:
		s.base = templateNumber{}
	}
	return nil
}

// enterTemplate creates a span's template if it is new, marks it as most recently used, and records it as the
// successor of the previous template.
func (x *codec) enterTemplate(s *Span, p *payloadCoding) {
	if !s.known {
		clock := x.clock
		own := x.newPrivate(s.base)
		var topic mix.Topic
		x.scratch = x.scratch[:0]
		if !s.base.none() {
			t := x.templates.at(s.base)
			x.scratch = append(x.scratch, t.body(0)...) // Copy the body, because take may evict the base.
			x.coder.Work += len(x.scratch) / copiedPerWork
			clock = t.clock
			topic = t.topic.Fork(s.base == p.previous)
		}

		s.template = x.templates.take(int(x.limits.Templates))
		x.templates.at(s.template).clock = clock
		x.templates.at(s.template).topic = topic
		if own != nil {
			x.templates.at(s.template).private = own
			x.templates.bytes += privateBytes
			x.templates.trim(s.template, int(x.limits.Bodies))
		}
	}

	x.templates.touch(s.template)
	if p.before != nil {
		*p.before = s.template
	}
	p.before = &x.templates.at(s.template).next
}

// base returns the body from which a span is predicted: the newest body of its template, or for a new template the
// newest body of its base. The result is borrowed until the next call of enterTemplate.
func (x *codec) base(s *Span) []byte {
	if t := x.templates.at(s.template); t.count > 0 {
		return t.body(0)
	}
	if s.base.none() || s.known {
		return nil
	}
	// enterTemplate has left a copy of the base's body here.
	return x.scratch
}

// codeBody codes a span's body in one of three ways. A repeat of one of the template's stored bodies costs one or
// two binary decisions. A modelled body is predicted from the newest stored one, so {"t":21.5} after {"t":21.4}
// costs about two bits. A literal body is stored outside the control field.
func (x *codec) codeBody(s *Span, p *payloadCoding) error {
	t := x.templates.at(s.template)
	x.codeMethod(s, t, p)
	if s.depth >= 0 {
		if s.depth >= t.count || len(t.body(s.depth)) > p.left {
			return invalid("body unknown")
		}
		s.Body = t.body(s.depth)
		return nil
	}

	before := len(x.coder.Literals)
	if s.literal {
		if err := x.codeLiteral(s, p.left); err != nil {
			return err
		}
	} else if err := x.codeModelled(s, p); err != nil {
		return err
	}

	x.storeBody(s)
	after := len(x.coder.Literals) // A writer's literals grow, and a reader's shrink.
	s.Literals = max(after-before, before-after)
	return nil
}

// codeMethod codes whether a body repeats a stored one, is literal or is modelled.
func (x *codec) codeMethod(s *Span, t *template, p *payloadCoding) {
	switch md := x.models; {
	case x.mixes():
		x.extendTrails(s.template, p)
		x.codeMixedMethod(s, t)
	case t.count > 0 && x.coder.Bool(&md.exact[b2i(t.exact)], s.depth >= 0):
		s.depth = int(x.coder.Symbol(md.depth[:], uint32(s.depth)))
	default:
		s.depth = -1
		s.literal = x.coder.Bool(&md.literal[b2i(t.count > 0)], s.literal)
	}
}

// codeModelled codes a body under the direction's model.
func (x *codec) codeModelled(s *Span, p *payloadCoding) error {
	if x.mixes() {
		return x.codeMixedBody(s, p)
	}
	return x.codeEdit(s, p.left)
}

// learnBody stores a span's body in its template, unless it is already there or is too long.
func (x *codec) learnBody(s *Span) {
	t := x.templates.at(s.template)
	if t.count > 0 {
		t.exact = s.depth >= 0
	}

	if s.depth < 0 && len(s.Body) <= maxBody {
		x.templates.remember(s.template, s.Body, x.clock, int(x.limits.Bodies))
	}
}

// codeHoles codes the positions and types of a span's per-flow fields. They are usually the same as in the
// template's previous span.
func (x *codec) codeHoles(s *Span) error {
	md := x.models
	was := x.templates.at(s.template).holes
	if x.coder.Bool(&md.holesSame[b2i(len(was) > 0)], slices.Equal(s.Holes, was)) {
		if x.coder.Reading() {
			s.Holes = x.holdHoles(was)
		}
		// The holes are checked again, because this body may be shorter than the one that they were coded for.
		return s.checkHoles()
	}

	n := int(md.hole.Uint(&x.coder, uint64(len(s.Holes))))
	if n < 0 || n > parsers.MaxHoles {
		return invalid("number of holes")
	}

	if x.coder.Reading() {
		s.Holes = x.holdHoles(make([]Hole, parsers.MaxHoles)[:n])
	}
	for i := range s.Holes {
		h := &s.Holes[i]
		h.at = int(md.hole.Uint(&x.coder, uint64(h.at)))
		h.kind = parsers.HoleKind(x.coder.Bits(uint64(h.kind), 2))
		h.width = uint8(x.coder.Bits(uint64(h.width), 4))
		h.counter = uint8(x.coder.Bits(uint64(h.counter), 2))
		h.step = uint8(x.coder.Bits(uint64(h.step), 1))
	}
	return s.checkHoles()
}

// checkHoles returns an error unless a span's holes are valid, in order and inside its body.
func (s *Span) checkHoles() error {
	at := 0
	for i, h := range s.Holes {
		if h.at < at || h.at > len(s.Body) || !h.valid(i) {
			return invalid("hole outside the body")
		}
		at = h.at
	}
	return nil
}

// learnHoles stores a span's holes in its template.
func (x *codec) learnHoles(s *Span) {
	t := x.templates.at(s.template)
	t.holes = append(t.holes[:0], s.Holes...)
}

// holdHoles returns a copy of holes that is valid until the group's packets have been built. The copy is needed
// because a later span of the group may overwrite the template's holes.
func (x *codec) holdHoles(holes []Hole) []Hole {
	n := len(x.holes)
	x.holes = append(x.holes, holes...)
	return x.holes[n:len(x.holes):len(x.holes)]
}

// learnSpans records the first template of a group with several members, which predicts that of the next such
// group.
func (x *codec) learnSpans(g *Group) {
	if !g.single && g.Kind != Verbatim {
		x.lastTemplate = g.Spans[0].template
	}
}
