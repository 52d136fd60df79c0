package codec

import (
	"bytes"

	"github.com/cespare/xxhash/v2"
)

// This file keeps passwords and tokens out of the state that flows share, so that the size of a frame cannot confirm a
// guess at them. A secret is sent as literal bytes, and enters neither the model nor the history. Its template is no
// other template's base. The decoder needs to know none of this.
//
// A device that reconnects would then pay for its password each time. A secret may therefore refer to an equal one
// that the same address has sent to the same server for the same user. That reveals no more than the server's answer.
//
// A piece of a secret could be guessed by itself. It therefore refers to an equal piece only if the whole secrets are
// equal too, which is known once the last piece has arrived. The pieces in earlier frames are sent again.

// A Secrecy says whether a span is a secret. The group of a secret must have exactly one member.
type Secrecy struct {
	IsSecret bool
	// Account identifies the user and the field of a secret, and which piece it is. If it is 0, the secret refers to no
	// earlier one.
	Account uint64
	// Whole is nil unless the span is a piece. It points to a digest of the whole secret, which is 0 if that is unknown.
	// The caller may set the digest until it calls Encode.
	Whole *uint64
}

// whole returns the digest to which Whole points, or 0.
func (s *Secrecy) whole() uint64 {
	if s.Whole == nil {
		return 0
	}
	return *s.Whole
}

// secretDomains is set in the domains of the templates for secrets, and in no other.
const secretDomains Domain = 1 << 62

// An Extent is a range of a frame's literals.
type Extent struct{ From, To int }

// chooseSecretTemplate does the work of chooseTemplate for a secret.
func (e *Encoder) chooseSecretTemplate(g *Group, s *Span) {
	if s.Secrecy.Whole != nil && s.Secrecy.whole() == 0 {
		s.Secrecy.Account = 0
	}

	s.domain |= secretDomains
	s.key = hashKey(forSecret, s.Secrecy.Account, uint64(s.Protocol))
	if s.Secrecy.Account != 0 {
		k := &g.Members[0].Flow.Key
		source := k.SrcAddr().As16()
		server := k.DstAddr().As16()
		path := hashKey(forSecret, xxhash.Sum64(source[:]), xxhash.Sum64(server[:])+uint64(k.DstPort))
		s.domain = Domain(hashKey(forSecret, path, uint64(g.Domain))) | secretDomains
	}

	s.template = e.templateOf(s.domain, s.key)
	s.known = !s.template.none()
	s.Hit = Unasked
}

// chooseSecretBody does the work of chooseBody for a secret.
func (e *Encoder) chooseSecretBody(s *Span) {
	s.depth = -1
	if s.Secrecy.Account != 0 {
		s.depth = e.findSecret(s)
	}

	s.literal = s.depth < 0
	e.copyPlan = copyPlan{}
	if s.literal {
		at := len(e.coder.Literals)
		e.secretLiterals = append(e.secretLiterals, Extent{at, at + len(s.Body)})
	}
}

// findSecret returns k if a span repeats the k-th newest body of its template, as a part of the same whole secret.
// Otherwise it returns -1, and notes the secret of the body that the template is about to store.
func (e *Encoder) findSecret(s *Span) int {
	t := e.templates.at(s.template)
	wholes := &e.notes[s.template.index()].wholes
	for k := range t.count {
		if wholes[k] == s.Secrecy.whole() && bytes.Equal(t.body(k), s.Body) {
			return k
		}
	}

	if len(s.Body) <= maxBody {
		copy(wholes[1:], wholes[:])
		wholes[0] = s.Secrecy.whole()
	}
	return -1
}
