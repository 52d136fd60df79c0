package codec

import (
	"sheaf/engine/aggregate/model"
	"sheaf/parsers"
)

// This file isolates flows from each other, so that the compressed size of one flow's payload reveals nothing
// about another's. Payload leaves traces in templates, in its flow's context, and in state that all flows normally
// share: the body model, the models of hole values and the newest strings. In a private direction each template
// has its own copy of that shared state (SPEC.md 5.3). A payload is then compared only with those of its flow, its
// template and that template's base. The encoder alone chooses these, so the decoder knows nothing about domains.

// A Domain is a set of flows whose payloads may be compared with one another. An Encoder never gives a span a
// template or a base from another domain. Without isolation, all flows are in domain 0. The caller may use other
// values only with Config.Private, and must leave the bit secretDomains clear.
type Domain uint64

// A domainKey is the look-up key of a template. The domain is not hashed into the key, because an attacker could
// make hashes collide.
type domainKey struct {
	domain Domain
	key    uint64
}

// privateMark precedes the kind of the first group to signal that the direction is private.
const privateMark Kind = 7

// A private holds a template's own payload model and newest strings, in a direction that isolates flows.
type private struct {
	model   model.Private
	texts   [parsers.NumCounters][parsers.MaxHoleText]byte // the newest string for each counter index
	lengths [parsers.NumCounters]uint8                     // the lengths of texts
}

// privateBytes is the allocated size of a private, which counts towards Limits.Bodies.
const privateBytes = 1408

// codeKind codes the kind of a group. Before the first group of a private direction, it codes privateMark.
func (x *codec) codeKind(k Kind) Kind {
	nodes := x.models.kinds[x.lastKind][:]
	first := k
	if x.wantPrivate && !x.private {
		first = privateMark
	}

	first = Kind(x.coder.Symbol(nodes, uint32(first)))
	// A mark that is repeated or follows a template is returned as a kind, which the caller rejects.
	if first != privateMark || x.private || len(x.templates.table) > 0 {
		return first
	}

	x.private = true
	return Kind(x.coder.Symbol(nodes, uint32(k)))
}

// newPrivate returns the model for a new template, which is a copy of its base's model or else untrained. It
// returns nil unless the direction is private.
func (s *state) newPrivate(base templateNumber) *private {
	if !s.private {
		return nil
	}

	p := new(private)
	if !base.none() {
		*p = *s.templates.at(base).private
	}
	return p
}

// privateOf returns the model for a span's holes, or nil unless the direction is private. If a later span of the
// group has evicted the span's template, the most recently used template takes its place.
func (s *state) privateOf(sp *Span) *private {
	if !s.private {
		return nil
	}
	if !s.templates.holds(sp.template) {
		return s.templates.at(s.templates.newest).private
	}
	return s.templates.at(sp.template).private
}

// codeHoleColumn codes the residuals of one hole for all members, with the model p or, if p is nil, the shared
// model.
func (x *codec) codeHoleColumn(p *private, h Hole, res []int64) {
	if p != nil {
		p.model.Column(&x.coder, int(h.kind)*parsers.NumCounters+int(h.counter), res)
		return
	}
	x.models.values[h.counter].Code(&x.coder, res)
}

// forgetValues clears a flow's previous hole values, because the next connection with the same addresses and ports
// may belong to another user.
func (f *context) forgetValues() {
	clear(f.counters[:])
	if f.texts != nil {
		for i := range f.texts {
			f.texts[i] = f.texts[i][:0]
		}
	}
}
