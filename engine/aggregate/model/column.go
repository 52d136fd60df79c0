package model

// A Column codes one field of all packets in a group, as each packet's difference from its prediction (SPEC.md
// 3.5). Predictions are usually correct, so it tests the cheap cases first: all differences are zero, or all are
// equal. Otherwise each difference is coded as zero, as a repeat of the last non-zero one, or as a new value. The
// zero value is untrained.
//
// After 200 similar groups, a group of 100 packets has these costs in bits:
//
//	all as predicted                          0.0018
//	all off by 1                              0.0073
//	one off by 1, a different one each time   8.3 (the entropy is 8.1)
//	the first half off by 7                   7.3
//	each off by a random value below 1024     1002 (the same as without a model)
//
// The first error of 1 after 200 correct groups costs 29 bits. A group of one packet needs fewer decisions, so a
// regular error of 1 costs 0.0055 bits. TestColumnCost measures these figures.
type Column struct {
	zero  [2]Bit // whether all differences are zero, indexed by last
	same  [2]Bit // whether all are equal, indexed by whether there are more than two
	hit   [8]Bit // whether one is zero, indexed by which of the previous three were
	again [2]Bit // whether it repeats the last non-zero one, indexed by whether the previous one was zero
	value Int    // a new non-zero difference
	last  int    // 1 if the previous group had a non-zero difference
}

// Code writes the differences in res, or fills res when reading. It codes nothing if res is empty.
func (m *Column) Code(c *Coder, res []int64) {
	if len(res) == 0 {
		return
	}

	// Only the writer knows the answers. A reading Coder ignores the values that it is given.
	zero := true
	same := true
	if !c.reading {
		for _, r := range res {
			zero = zero && r == 0
			same = same && r == res[0]
		}
	}

	// Usually every prediction was correct, and one decision codes the whole group.
	if c.Bool(&m.zero[m.last], zero) {
		m.last = 0
		if c.reading {
			clear(res)
		}
		return
	}
	m.last = 1

	// Copies of a message are often all off by the same amount. A single difference needs no decision for that.
	if len(res) == 1 || c.Bool(&m.same[b2i(len(res) > 2)], same) {
		v := m.value.nonzero(c, res[0])
		if c.reading {
			for i := range res {
				res[i] = v
			}
		}
		return
	}

	// The low three bits of history say which of the previous differences were zero, with the newest in bit 0. Errors
	// tend to come in runs and to repeat, so miss keeps the last one.
	history := 0
	miss := int64(0)
	for i := range res {
		if c.Bool(&m.hit[history], res[i] == 0) {
			history = history<<1&7 | 1
			res[i] = 0
			continue
		}
		history = history << 1 & 7
		if miss != 0 && c.Bool(&m.again[history>>1&1], res[i] == miss) {
			res[i] = miss
			continue
		}
		miss = m.value.nonzero(c, res[i])
		res[i] = miss
	}
}
