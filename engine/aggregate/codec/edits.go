package codec

import (
	"sheaf/engine/aggregate/model"
	"sheaf/parsers"
)

// This file codes bodies as edits (SPEC.md section 5). Private directions use edits, because
// their model is small enough for each template to have one. So do the peers of legacy.go.

// edit codes an edit under p, or under the shared model if p is nil.
func (x *codec) edit(p *private, dst []byte, e *model.Edit) ([]byte, error) {
	if p != nil {
		return p.model.Code(&x.coder, dst, e)
	}
	return x.legacyModel().Code(&x.coder, dst, e)
}

// codeEdit codes the bytes of a span, at most limit of them, as an edit of the newest
// body of its template, or of the template's base.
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
	x.took, x.topic = x.coder.Len()+len(x.coder.Literals)-before, e.SplitCost
	if x.coder.Reading() {
		x.body, s.Body = b, b
	}
	return nil
}

// codeEditedText codes the text of a hole as an edit of the newest text of its counter.
func (x *codec) codeEditedText(p *private, t []byte, counter uint8) ([]byte, error) {
	e := model.Edit{Base: x.newestText[counter], Body: t, Plan: &x.plan, Limit: parsers.MaxHoleText}
	if p != nil {
		e.Base = p.texts[counter][:p.lengths[counter]]
	}
	if !x.coder.Reading() {
		if x.wholeTexts || x.spent() {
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
		x.scratch, t = b, b
	}
	return t, nil
}

// After futileAfter edits in a row that were longer than their bodies, a flow sends its next
// futileFor bodies as literals. This saves CPU time.
const (
	futileAfter = 3
	futileFor   = 15
)

// maxEffort bounds the new bytes in the edits of a frame, or of a group in a private direction.
const maxEffort = 4 << 10

// rejectEdit reports whether a body is better left to the literals. Otherwise it plans the edit.
func (e *Encoder) rejectEdit(g *Group, s *Span) bool {
	body, base := s.Body, e.base(s)
	if e.similarity&ByNothing != 0 || s.Encrypted || e.spent() {
		return true
	}
	// An edit would save only the few bytes before the noise.
	if s.noise && len(body) > model.MaxLiterals && s.Split <= len(body)/8 && !similar(base, body) {
		return true
	}
	if f := g.singleton(); f != nil && f.futile >= futileAfter && !similar(base, body) {
		if f.futile++; f.futile <= futileAfter+futileFor {
			return true
		}
		f.futile = futileAfter - 1 // The flow gets one more attempt.
	}
	if e.effort <= maxEffort && (len(body) <= model.MaxLiterals && len(base) == 0 || len(body) <= 128) {
		e.effort += e.plan.Make(base, body, len(body))
		return false
	}
	long := s.Protocol == parsers.Opaque || len(body) > 4*model.MaxLiterals
	if len(base) == 0 || long && !similar(base, body) || e.effort > maxEffort {
		return true
	}
	n := e.plan.Make(base, body, model.MaxLiterals)
	if n > model.MaxLiterals || n > 64 && n > len(body)*3/4 {
		return true
	}
	e.effort += n
	return false
}

// noteEdit counts a flow's futile edits.
func (e *Encoder) noteEdit(g *Group, s *Span) {
	switch f := g.singleton(); {
	case f == nil:
	case e.took <= len(s.Body):
		f.futile = 0
	default:
		f.futile++
	}
}
