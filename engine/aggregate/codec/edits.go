package codec

import (
	"sheaf/engine/aggregate/model"
	"sheaf/parsers"
)

// This file codes a body as a list of edits to an earlier body (SPEC.md section 5). Directions that isolate flows
// use edits, because the edit model is small enough for each template to have its own. Directions without a
// body model use edits with one shared model.

// edit codes an edit with a template's private model p, or with the shared model if p is nil.
func (x *codec) edit(p *private, dst []byte, e *model.Edit) ([]byte, error) {
	if p != nil {
		return p.model.Code(&x.coder, dst, e)
	}
	return x.sharedEditModel().Code(&x.coder, dst, e)
}

// codeEdit codes a span's body of at most limit bytes as an edit of the newest body of its template. A new
// template uses the body of the template that it is based on.
func (x *codec) codeEdit(s *Span, limit int) error {
	e := model.Edit{
		Base: x.base(s), Body: s.Body, Plan: &x.plan, Split: s.Split, Limit: limit,
		Elapsed: int64(int32(x.clock - x.templates.at(s.template).clock)),
	}

	before := x.coder.Len() + len(x.coder.Literals)
	b, err := x.edit(x.templates.at(s.template).private, x.body[:0], &e)
	if err != nil {
		return invalid(err.Error())
	}

	x.codedBytes = x.coder.Len() + len(x.coder.Literals) - before
	x.topic = e.SplitCost
	if x.coder.Reading() {
		x.body = b
		s.Body = b
	}
	return nil
}

// codeEditedText codes a per-flow string as an edit of the newest string with the same counter index.
func (x *codec) codeEditedText(p *private, t []byte, counter uint8) ([]byte, error) {
	e := model.Edit{Base: x.newestText[counter], Body: t, Plan: &x.plan, Limit: parsers.MaxHoleText}
	if p != nil {
		e.Base = p.texts[counter][:p.lengths[counter]]
	}

	if !x.coder.Reading() {
		if x.wholeTexts || x.editBudgetSpent() {
			x.plan.Replace(e.Base, t)
		} else {
			x.plan.Make(e.Base, t, len(t))
		}
	}

	b, err := x.edit(p, x.scratch[:0], &e)
	if err != nil {
		return nil, invalid(err.Error())
	}
	if x.coder.Reading() {
		x.scratch = b
		t = b
	}
	return t, nil
}

// After futileAfter edits in a row that were longer than their bodies, a flow sends its next
// futileFor bodies as literals. This saves CPU time.
const (
	futileAfter = 3
	futileFor   = 15
)

// maxEditBytes bounds the bytes that edits insert in one frame. If flows are isolated, it applies to each group.
const maxEditBytes = 4 << 10

// rejectEdit reports whether a body should be sent as literal bytes. If not, it plans the edit.
func (e *Encoder) rejectEdit(g *Group, s *Span) bool {
	body := s.Body
	base := e.base(s)
	if e.similarity&ByNothing != 0 || s.Encrypted || e.editBudgetSpent() {
		return true
	}

	// If the message body is random, an edit would save only the few header bytes before it.
	if s.noise && len(body) > model.MaxLiterals && s.Split <= len(body)/8 && !similar(base, body) {
		return true
	}

	if f := g.singleton(); f != nil && f.futile >= futileAfter && !similar(base, body) {
		f.futile++
		if f.futile <= futileAfter+futileFor {
			return true
		}
		f.futile = futileAfter - 1 // The flow gets one more attempt.
	}

	isShort := len(body) <= 128 || (len(body) <= model.MaxLiterals && len(base) == 0)
	if e.editBytes <= maxEditBytes && isShort {
		e.editBytes += e.plan.Make(base, body, len(body))
		return false
	}

	long := s.Protocol == parsers.Opaque || len(body) > 4*model.MaxLiterals
	if len(base) == 0 || (long && !similar(base, body)) || e.editBytes > maxEditBytes {
		return true
	}

	n := e.plan.Make(base, body, model.MaxLiterals)
	insertsMost := n > 64 && n > len(body)*3/4
	if n > model.MaxLiterals || insertsMost {
		return true
	}

	e.editBytes += n
	return false
}

// noteEdit counts how many of a flow's edits in a row were longer than their bodies.
func (e *Encoder) noteEdit(g *Group, s *Span) {
	switch f := g.singleton(); {
	case f == nil:
	case e.codedBytes <= len(s.Body):
		f.futile = 0
	default:
		f.futile++
	}
}
