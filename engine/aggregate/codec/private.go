package codec

import (
	"sheaf/engine/aggregate/model"
	"sheaf/parsers"
)

// Payload is remembered in templates, in the counters and texts of its flow, and in what
// all flows share: the model of bodies, the columns of holes, the newest texts. In a
// direction that is private each template has the latter for itself (SPEC.md 5.3). Then a
// payload meets only those of its template, of that one's base, and of its flow, and which
// these are the writer alone chooses: the reader knows nothing of domains.

// A Domain is a set of flows whose payloads may be compared with one another. An Encoder
// never gives a span a template or a base of another domain. 0 is that of all flows where
// nothing is isolated; any other needs Config.Private.
type Domain uint64

// A domainKey is what a template is found by. The domain is not mixed into the key: hashes
// can be made to collide.
type domainKey struct {
	domain Domain
	key    uint64
}

// privateMark stands before the kind of the first group of a private direction.
const privateMark Kind = 7

// A private is what a template of a private direction has learned.
type private struct {
	model   model.Private
	texts   [parsers.NumCounters][parsers.MaxHoleText]byte // the newest, by counter
	lengths [parsers.NumCounters]uint8                     // of these
}

// privateBytes is what a private counts for among the bytes of bodies: what is allocated
// for it.
const privateBytes = 1408

// codeKind codes the kind of a group, and before the first one that the direction is private.
func (x *codec) codeKind(k Kind) Kind {
	nodes := x.models.kinds[x.lastKind][:]
	first := k
	if x.wantPrivate && !x.private {
		first = privateMark
	}
	first = Kind(x.coder.Symbol(nodes, uint32(first)))
	if first != privateMark || x.private || len(x.templates.table) > 0 {
		return first
	}
	x.private = true
	return Kind(x.coder.Symbol(nodes, uint32(k)))
}

// newPrivate returns what a new template begins with: a copy of what its base has learned,
// if it has one. It is nil unless the direction is private.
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

// privateOf returns what the holes of a span are coded under, nil unless the direction is
// private. Where its template gave way to a later span of the group, the last one's stands in.
func (s *state) privateOf(sp *Span) *private {
	if !s.private {
		return nil
	}
	if !s.templates.holds(sp.template) {
		return s.templates.at(s.templates.newest).private
	}
	return s.templates.at(sp.template).private
}

// codeHoleColumn codes the differences of a hole, likewise.
func (x *codec) codeHoleColumn(p *private, h Hole, res []int64) {
	if p != nil {
		p.model.Column(&x.coder, int(h.kind)*parsers.NumCounters+int(h.counter), res)
		return
	}
	x.models.values[h.counter].Code(&x.coder, res)
}

// forgetValues forgets what filled the holes of a flow: the next connection of the same
// addresses and ports may be somebody else's.
func (f *context) forgetValues() {
	clear(f.counters[:])
	if f.texts != nil {
		for i := range f.texts {
			f.texts[i] = f.texts[i][:0]
		}
	}
}
