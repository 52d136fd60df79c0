package codec

// codeTSval codes the members' TSvals (RFC 7323 section 3.2). A TSval is predicted as the shared clock plus the
// flow's offset. All senders' clocks run at nearly the same rate, so consecutive members have similar errors, and
// each error is coded relative to the previous member's. If a broker shuffles its subscribers for each message,
// the members are not in time order, and each is coded relative to the first instead.
//
// For example, with the clock at 100 and offsets of 7000 and 9000, the TSvals 7103 and 9103 are both 3 ahead of
// their predictions, and are coded as 3 and 0.
func (x *codec) codeTSval(g *Group) error {
	ahead := x.column(len(g.Members)) // how far each predictable TSval is ahead of its prediction
	for i := range g.Members {
		mb := &g.Members[i]
		if mb.layout.tsval == 0 {
			continue
		}
		if !mb.context.hasTSval {
			// Nothing predicts a flow's first TSval.
			mb.tsval = uint32(x.coder.Bits(uint64(mb.tsval), 32))
		} else {
			ahead[i] = int64(int32(mb.tsval - mb.context.offset - x.clock))
		}
	}

	g.shuffled = len(g.Members) >= setMinimum && x.coder.Bool(&x.models.shuffled[g.payload], g.shuffled)
	column := &x.models.tsval[g.payload]
	if g.shuffled {
		column = &x.models.scattered[g.payload]
	}

	last := int32(x.ahead)
	first := true
	for i := range x.knownMembers(g) {
		if !g.Members[i].predictsTSval() {
			continue
		}
		now := int32(ahead[i])
		ahead[i] = int64(now - last)
		if !g.shuffled || first {
			last, first = now, false
		}
	}

	column.Code(&x.coder, ahead)
	x.moveOffsets(g, ahead)
	return nil
}

// moveOffsets computes the members' TSvals from the coded residuals in ahead. It also corrects the offset of any
// flow whose prediction is repeatedly wrong.
func (x *codec) moveOffsets(g *Group, ahead []int64) {
	first := true
	moved := uint32(0) // the sum of the corrections that also apply to the group's later members
	for i := range g.Members {
		mb := &g.Members[i]
		f := mb.context
		if mb.layout.tsval == 0 {
			continue
		}
		if !f.hasTSval {
			f.offset = mb.tsval - x.clock - x.ahead
			continue
		}

		residual := int32(ahead[i])
		mb.tsval = x.ahead + uint32(residual) + f.offset + x.clock
		if !g.shuffled || first {
			x.ahead += uint32(residual)
			by, all := f.adjust(residual)
			f.offset += moved + by
			if all {
				moved += by
			}
			first = false
		}
	}
}

// predictsTSval reports whether a member has a TSval and its flow has an earlier one to predict it from.
func (mb *Member) predictsTSval() bool { return mb.layout.tsval != 0 && mb.context.hasTSval }

// adjust returns the correction for a flow's TSval offset. A long streak of errors with the same sign indicates
// clock drift or a poor estimate at the SYN, not jitter. If all errors in the streak were equal, all is true and
// the group's later members must move too. They are coded relative to this one, so the error would otherwise pass
// to the next member.
func (f *context) adjust(residual int32) (by uint32, all bool) {
	sign := int8(1)
	if residual < 0 {
		sign = -1
		residual = -residual
	}

	least := uint16(min(residual, 1<<16-1))
	switch {
	case residual == 0:
		f.streak = 0
		return 0, false
	case f.streak*sign <= 0:
		f.streak = sign
		f.least = least
		f.uneven = false
	default:
		f.streak += sign
		f.uneven = f.uneven || f.least != least
		f.least = min(f.least, least)
	}

	if n := f.streak * sign; n < maxStreak || (n < maxEven && !f.uneven) {
		return 0, false
	}

	f.streak = 0
	return uint32(int32(f.least) * int32(sign)), !f.uneven
}

const (
	// An offset is corrected after maxStreak errors of the same sign, or after maxEven if they were all equal. The
	// second case moves the rest of the group too, which is expensive if the streak was only jitter. On the test
	// captures, a maxStreak of 3 or 8 changes the size by -0.08 % or +0.05 %, and a maxEven of 5 or 16 by -0.13 %
	// or +0.1 %.
	maxStreak = 5
	maxEven   = 8
)

// These selectors say where a TSecr comes from.
const (
	tsecrEdge  = 0 // The TSval of the acknowledged segment, or the newest TSval if the ACK is unchanged.
	tsecrNew   = 1 // The newest TSval of the reverse direction.
	tsecrSame  = 2 // The flow's previous TSecr.
	tsecrOlder = 3 // The TSval of the segment before the acknowledged one.
	tsecrOther = 4 // A difference follows, from tsecrNew if the reverse direction is known and else from tsecrSame.
)

// predictTSecr returns the TSecr that a selector stands for, or false if it has no value. Suppose that the last
// received segments ended at 900 with TSval 50 and at 800 with TSval 41. An ACK for 900 then echoes 50
// (tsecrEdge), or 41 (tsecrOlder) if it is a delayed ACK.
func (s *state) predictTSecr(mb *Member, selector int) (uint32, bool) {
	f := mb.context
	v := s.view(f)
	if selector == tsecrSame {
		return f.tsecr, true
	}

	if !f.hasTSval && (v == nil || v.count == 0) {
		return 0, selector == tsecrEdge // A SYN has a TSecr of 0.
	}
	if v == nil || v.count == 0 {
		// No segment of the reverse direction is known, so the echo is predicted to advance with the clock.
		return f.tsecr + s.clock - f.clock, selector == tsecrEdge
	}

	if selector == tsecrNew {
		return v.tsval, true
	}
	if mb.ack == f.ack && f.started {
		return v.tsval, selector == tsecrEdge
	}

	for k := range v.count {
		if v.edges[k].end != mb.ack {
			continue
		}
		if selector == tsecrOlder {
			k++
		}
		if k < v.count {
			return v.edges[k].tsval, true
		}
		break
	}
	return 0, false
}

// codeTSecr codes the members' TSecrs, which usually echo the TSval of the acknowledged segment.
func (x *codec) codeTSecr(g *Group) error {
	x.codeSelectors(len(g.Members), selectedField{
		column: &x.models.tsecr[g.payload], explicit: &x.models.tsecrOther[g.payload], other: tsecrOther,
		field: func(i int) *uint32 { return &g.Members[i].tsecr },
		predict: func(i, selector int) (uint32, bool) {
			if mb := &g.Members[i]; mb.layout.tsval != 0 {
				return x.predictTSecr(mb, selector)
			}
			// A member without timestamps matches selector 0, so no difference is coded for it.
			return 0, true
		},
		base: func(i int) uint32 {
			f := g.Members[i].context
			if v := x.view(f); v != nil {
				return v.tsval
			}
			return f.tsecr
		},
	})
	return nil
}
