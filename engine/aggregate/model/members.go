package model

// Members codes which flows of a candidate list are members of a group (SPEC.md 3.7). The zero value is untrained.
//
// With 100 candidates and after 200 similar groups, it costs 0.0018 bits if all are present. A gap of two adjacent
// candidates costs 8.3 bits, because only the ends of a run are expensive. The first such gap after 200 complete
// groups costs 26 bits. TestMembersCost measures these figures.
type Members struct {
	all  [2]Bit // whether all candidates are present, indexed by last
	bit  [8]Bit // whether a candidate is present, indexed by which of the previous three were
	last int    // 1 if all were present in the previous group
}

// Code writes the flags in present, or fills them when reading. An empty list still takes one decision.
func (m *Members) Code(c *Coder, present []bool) {
	all := true
	if !c.reading {
		for _, p := range present {
			all = all && p
		}
	}
	if c.Bool(&m.all[m.last], all) {
		m.last = 1
		if c.reading {
			for i := range present {
				present[i] = true
			}
		}
		return
	}
	m.last = 0
	history := 0
	for i := range present {
		present[i] = c.Bool(&m.bit[history], present[i])
		history = history<<1&7 | b2i(present[i])
	}
}
