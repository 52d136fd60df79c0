package codec

// codeMembers codes the flows of a group that has several members. It first codes which flows of a candidate list
// are present, and then lists the remaining members individually. If a message goes to the same hundred
// subscribers as last time, this takes less than one bit in total.
func (x *codec) codeMembers(g *Group) error {
	md := x.models
	g.source = memberSource(x.coder.Symbol(md.source[g.payload][:], uint32(g.source)))
	if g.source > sourceExpected {
		return invalid("source of members")
	}

	x.listed = x.candidates(g, g.source, x.listed[:0])
	if n := len(x.listed); n <= cap(x.present) { // The encoder has already filled in x.present.
		x.present = x.present[:n]
	} else {
		x.present = make([]bool, n, 2*n)
	}

	count := &md.count[g.payload]
	if g.source != sourceNone {
		md.members[g.source].Code(&x.coder, x.present)
		count = &md.extra[g.payload]
	}

	listed := 0
	for i, cid := range x.listed {
		if !x.present[i] {
			continue
		}
		if err := x.listMember(g, listed, cid); err != nil {
			return err
		}
		listed++
	}

	extra := int(count.Uint(&x.coder, uint64(len(g.Members)-listed)))
	switch {
	case extra < 0 || listed+extra == 0:
		return invalid("number of members")
	case extra > int(x.limits.Packets)-listed:
		return pastLimit("members of a group")
	}

	for i := listed; i < listed+extra; i++ {
		if err := x.codeMember(g, i); err != nil {
			return err
		}
		if err := x.checkBounds(); err != nil {
			return err
		}
	}
	return nil
}

// listMember makes the candidate flow cid the group's i-th member.
func (x *codec) listMember(g *Group, i int, cid CID) error {
	mb := g.member(i)
	f := x.context(cid)
	if f == nil || KindOf(&f.key) != g.Kind {
		return invalid("member listed twice, or without a context")
	}

	mark := &x.marks[cid.index()]
	if *mark == x.group {
		return invalid("member listed twice, or without a context")
	}

	*mark = x.group
	mb.context = f
	mb.cid = cid
	return nil
}

// codeMember codes the CID of the i-th member, and announces its flow if that is new. The CID is predicted from
// the order in which flows were listed before: after the sequence 4, 9, 2 has occurred once, 9 predicts 2.
func (x *codec) codeMember(g *Group, i int) error {
	md := x.models
	mb := g.member(i)
	last := x.context(x.lastMember[g.payload])

	mb.fresh = x.coder.Bool(&md.fresh[g.payload], mb.fresh)
	if mb.fresh {
		if err := x.codeContext(g.Kind, mb); err != nil {
			return err
		}
	} else {
		known := last != nil && x.context(last.next[g.payload]) != nil
		if known && x.coder.Bool(&md.follows[g.payload], last.next[g.payload] == mb.cid) {
			mb.cid = last.next[g.payload]
		} else {
			mb.cid = cidAt(x.coder.Index(mb.cid.index(), uint32(len(x.contexts))))
		}
	}

	f := x.context(mb.cid)
	if f == nil || KindOf(&f.key) != g.Kind {
		return invalid("member without a context")
	}
	// All members are predicted from the state before the group, so a flow can be a member only once.
	if i > 0 && x.marked(mb.cid) {
		return invalid("member listed twice")
	}

	mb.context = f
	x.learnMember(g, mb.cid, last)
	return nil
}

// learnMember records that flow c is a member of the current group, and that it followed the flow last.
func (x *codec) learnMember(g *Group, c CID, last *context) {
	x.mark(c)
	if last != nil {
		last.next[g.payload] = c
	}
	x.lastMember[g.payload] = c
}

// marked reports whether a flow has been listed in the current group.
func (x *codec) marked(c CID) bool { return x.marks[c.index()] == x.group }

func (x *codec) mark(c CID) { x.marks[c.index()] = x.group }

// candidates appends the CIDs of the flows in the candidate list that from selects.
func (s *state) candidates(g *Group, from memberSource, dst []CID) []CID {
	switch from {
	case sourceSet:
		for _, e := range *s.set(g) {
			dst = append(dst, e.cid)
		}
	case sourceExpected:
		dst = s.views.expected.appendTo(dst, s.setLimit())
	}
	return dst
}

// numCandidates returns the length of the candidate list that from selects.
func (s *state) numCandidates(g *Group, from memberSource) int {
	if from == sourceSet {
		return len(*s.set(g))
	}
	return min(s.views.expected.count, s.setLimit())
}
