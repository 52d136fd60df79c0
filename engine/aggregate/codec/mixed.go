package codec

import (
	"slices"

	"sheaf/engine/aggregate/internal/mix"
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// This file has the syntax of spans under the context-mixing model (SPEC.md section 15).

// maxMixed bounds the bytes of one frame that the model codes. A mixed decision takes longer
// than others, so the work budget alone would allow too many.
const maxMixed = 4 * wire.MaxPacket

// mixes reports whether the direction uses the context-mixing model. A private direction
// does not, because all templates share that model.
func (s *state) mixes() bool { return s.limits.Model != 0 && !s.private }

// mixer returns the model, which it allocates on first use.
func (s *state) mixer() *mix.Model {
	if s.models.mix == nil {
		s.models.mix = mix.New(int(s.limits.Model))
	}
	return s.models.mix
}

// A trail holds the low bytes of the last four template numbers, the newest lowest.
type trail uint32

func (t *trail) push(n templateNumber) { *t = *t<<8 | trail(uint8(n.place())) }

// extendTrails records the template of the current span.
func (s *state) extendTrails(n templateNumber, p *payloadCoding) {
	p.previous = n
	p.trail.push(n)
	s.trail.push(n)
}

// These values name the base of a new template.
const (
	baseNone     = iota
	basePrevious // The template of the sender's previous span.
	baseNewest   // The template that was used last.
	baseByPlace  // baseByPlace+k is the template at place k.
)

// codeMixedTemplate is codeTemplate under the model, which predicts a template from the
// sender's last four.
func (x *codec) codeMixedTemplate(s *Span, p *payloadCoding, which int) error {
	guess, isSuccessor := p.previous, p.before != nil && x.templates.holds(*p.before)
	if isSuccessor {
		guess = *p.before
	}
	previous, older := p.previous.place()<<16, uint32(*p.trail)
	contexts := mix.Contexts{
		uint32(which<<2 | b2i(isSuccessor)<<1 | b2i(guess.none())),
		previous, previous | older&0xffff, older, p.sender, previous | uint32(x.trail&0xffff),
	}
	// The place of no template is -1, so 0 stands for a new one.
	v := x.mixer().Number(&x.coder, mix.ForTemplate, &contexts, guess.place()+1, (s.template.place()+1)*uint32(b2i(s.known)))
	if s.known = v != 0; s.known {
		if s.template = templateAt(v - 1); !x.templates.holds(s.template) {
			return invalid("template unknown")
		}
		return nil
	}
	named := [baseByPlace]templateNumber{basePrevious: p.previous, baseNewest: x.templates.newest}
	v = baseByPlace + s.base.place()
	if i := slices.Index(named[:], s.base); i >= 0 {
		v = uint32(i)
	}
	if v = x.mixer().Number(&x.coder, mix.ForBase, &contexts, basePrevious, v); v < baseByPlace {
		s.base = named[v]
	} else {
		s.base = templateAt(v - baseByPlace)
	}
	if v != baseNone && !x.templates.holds(s.base) {
		return invalid("base of a template unknown")
	}
	return nil
}

// These values say how a body is coded.
const (
	methodModel = iota
	methodLiteral
	methodCopy // methodCopy+k is the template's k-th newest body.
)

// codeMixedMethod is codeMethod under the model.
func (x *codec) codeMixedMethod(s *Span, t *template) {
	v := uint32(methodModel)
	if s.depth >= 0 {
		v = methodCopy + uint32(s.depth)
	} else if s.literal {
		v = methodLiteral
	}
	id, past := s.template.place()<<16, t.methods
	contexts := mix.Contexts{
		uint32(t.count)<<8 | past&0xff, id, id | past&0xff, id*0x9e37 + past, id | x.methods&0xfff, past & 0xffff,
	}
	v = x.mixer().Number(&x.coder, mix.ForMethod, &contexts, past&15, v)
	t.methods, x.methods = past<<4|v&15, x.methods<<4|v&15
	s.depth, s.literal = max(int(v)-methodCopy, -1), v == methodLiteral
	if s.literal {
		t.topic.Bypass()
	}
}

// codeMixedBody codes the bytes of a span under the model.
func (x *codec) codeMixedBody(s *Span, p *payloadCoding) error {
	t := x.templates.at(s.template)
	msg := mix.Message{
		Topic: &t.topic, Base: x.base(s), Elapsed: int32(x.clock - t.clock),
		Limit: p.left, Suspend: p.last,
		Bytes: s.Body, Header: s.header(), Format: s.format,
	}
	before := x.coder.Len()
	b, err := x.codeMessage(&x.body, &msg)
	s.Body, x.topic, x.took = b, msg.HeaderCost, x.coder.Len()-before
	return err
}

// header returns how many bytes of a span the model codes as a header.
func (s *Span) header() int {
	if s.format >= mix.Resume {
		return 0
	}
	return min(s.Split, len(s.Body))
}

// codeMixedText codes the text of a hole under the model, with the newest text of its counter
// as the base. A writer that cannot use the model sends literals.
func (x *codec) codeMixedText(t []byte, counter uint8) ([]byte, error) {
	c, topic := &x.coder, &x.textTopics[counter]
	if c.Bool(&x.models.literalText, !x.mayMix(len(t))) {
		topic.Bypass()
		t, ok := c.Literal(t, 1+int(c.Index(uint32(len(t)-1), parsers.MaxHoleText)))
		if !ok {
			return nil, invalid("not enough literal bytes")
		}
		return t, nil
	}
	return x.codeMessage(&x.scratch, &mix.Message{Topic: topic, Base: x.newestText[counter], Limit: parsers.MaxHoleText, Bytes: t})
}

// codeMessage runs the model and counts what that costs. A reader's result is stored in buf.
func (x *codec) codeMessage(buf *[]byte, msg *mix.Message) ([]byte, error) {
	msg.Target, msg.Limit = x.sizer.Target(), min(msg.Limit, maxMixed-x.mixed)
	work := x.coder.Work
	b, err := x.mixer().Code(&x.coder, *buf, msg)
	if err != nil {
		return nil, invalid(err.Error())
	}
	x.mixed += len(b)
	if x.coder.Reading() {
		*buf = b
	} else {
		x.cpu.spend(x.coder.Work - work)
	}
	return b, nil
}

// mayMix reports whether a writer may give n more bytes to the model.
func (x *codec) mayMix(n int) bool {
	return !x.wholeTexts && !x.spent() && x.mixed+n <= maxMixed && x.cpu.allows()
}
