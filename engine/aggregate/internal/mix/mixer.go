package mix

import "sheaf/engine/aggregate/model"

// Contexts are the hashes under which a symbol is predicted.
type Contexts [numContexts]uint32

const numContexts = 6

// A counter holds the probability of a 1 in its upper 12 bits and the number of updates in
// the lower 4. The top bit is inverted, so the zero value means even odds.
type counter uint16

// counterRates is the share of the error that an update corrects, in units of 2^-16.
var counterRates = [16]int32{
	43690, 26214, 18724, 14563, 11915, 10082, 8738, 7710, 6898, 6241, 5698, 5242, 4854, 4519, 4228, 1700,
}

// confidence groups update counts. A counter's weight depends on its group.
var confidence = [16]uint8{0, 1, 2, 3, 4, 4, 5, 5, 5, 6, 6, 6, 6, 6, 6, 7}

var nextCount = [16]counter{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 15}

// updated returns the counter after a decision y.
func (c counter) updated(y int32) counter {
	p := int32(int16(c)) >> 4
	p += ((-y&4095-2048-p)*counterRates[c&15] + -y&0xffff) >> 16
	return counter(p<<4) | nextCount[c&15]
}

// A bucket holds what one context has learned about one nibble: a check value, and then a
// counter for each of the 15 inner nodes of a binary tree.
type bucket [16]counter

// weights are those of one mixer, in units of 2^-16. They may wrap on hostile input, which
// is harmless because they do so at both ends.
type weights [numContexts][8]int32

// A mixer codes binary decisions by logistic mixing of the counters of several contexts.
type mixer struct {
	buckets []bucket
	vacant  int    // vacant is how many more contexts must claim a bucket before the tables may grow.
	trained uint32 // trained counts the updates of weights, up to 2^20.
}

const (
	// A decision that was predicted to within negligible / 2^16 trains nothing, which saves time.
	negligible = 400
	// The learning rate is baseRate plus an earlyRate that halves every 2^13 updates.
	baseRate  = 10
	earlyRate = 40
)

// A selection holds the bucket of each context.
type selection [numContexts]*bucket

// salt turns the contexts into hashes that differ for each position and kind of symbol.
func (c *Contexts) salt(kind uint32) {
	for i := range c {
		c[i] = hash(c[i], kind<<3+uint32(i))
	}
}

// find selects each context's bucket for a kind of symbol.
func (m *mixer) find(s *selection, contexts Contexts, kind uint32) {
	contexts.salt(kind)
	m.findSalted(s, &contexts, 0)
}

// findSalted selects the bucket of each hash. Buckets that differ only in the near argument share a page of memory.
func (m *mixer) findSalted(s *selection, hashes *Contexts, near byte) {
	buckets := m.buckets
	mask := uint32(len(buckets) - 1)
	// The first loop has no branch that depends on memory, so its cache misses overlap.
	var checks [numContexts]counter
	for i, h := range hashes {
		s[i] = &buckets[(h^uint32(near)<<1)&mask]
		checks[i] = s[i][0]
	}
	for i, h := range hashes {
		if checks[i] != counter(h>>16) {
			s[i] = m.claim(h ^ uint32(near)<<1)
		}
	}
}

// prefetch loads buckets that will be needed soon, so that their cache misses overlap with others. Waiting for
// memory is otherwise the largest part of the model's time.
func (m *mixer) prefetch(hashes []uint32, near byte) (sum uint32) {
	for _, h := range hashes {
		sum += uint32(m.buckets[(h^uint32(near)<<1)&uint32(len(m.buckets)-1)][0])
	}
	return sum
}

// claim returns the bucket of a hash that was not found in its first candidate. A new context replaces the less
// used of the two.
func (m *mixer) claim(h uint32) *bucket {
	at := h & uint32(len(m.buckets)-1)
	check := counter(h >> 16)
	b := &m.buckets[at]
	other := &m.buckets[at^1]
	if other[0] == check || other[1]&15 < b[1]&15 {
		b, other = other, b
	}
	if b[0] != check {
		*b = bucket{check}
		other[1] -= counter(bit(other[1]&15 > 4)) // Ageing the survivor lets an idle context be evicted eventually.
		m.vacant = max(m.vacant-1, 0)
	}
	return b
}

// bucket is like findSalted for a single hash.
func (m *mixer) bucket(h uint32) *bucket {
	if b := &m.buckets[h&uint32(len(m.buckets)-1)]; b[0] == counter(h>>16) {
		return b
	}
	return m.claim(h)
}

// code codes the decision y at a node of the selected buckets. The caller's own prediction
// is added as a logit. It returns the decision and the step for training that prediction.
//
// The loops over the contexts are unrolled because most of the model's time is spent here.
func (m *mixer) code(c *model.Coder, s *selection, w *weights, node uint32, logit int32, y uint32) (uint32, int32) {
	node &= 15
	c0 := s[0][node]
	c1 := s[1][node]
	c2 := s[2][node]
	c3 := s[3][node]
	c4 := s[4][node]
	c5 := s[5][node]
	sum := w.term(0, c0) + w.term(1, c1) + w.term(2, c2) + w.term(3, c3) + w.term(4, c4) + w.term(5, c5)
	p := squash(logit + int32(sum>>16))
	v := int32(c.Decide(uint16(p), int(y)))
	miss := v<<16 - p
	// Training on a decision that was predicted this well would take time and change little.
	if -negligible < miss && miss < negligible {
		return uint32(v), 0
	}
	m.trained += bit(m.trained < 1<<20)
	step := miss * (baseRate + earlyRate>>(m.trained>>13)) >> 6
	w.train(0, c0, step)
	w.train(1, c1, step)
	w.train(2, c2, step)
	w.train(3, c3, step)
	w.train(4, c4, step)
	w.train(5, c5, step)
	s[0][node] = c0.updated(v)
	s[1][node] = c1.updated(v)
	s[2][node] = c2.updated(v)
	s[3][node] = c3.updated(v)
	s[4][node] = c4.updated(v)
	s[5][node] = c5.updated(v)
	return uint32(v), step
}

func (w *weights) term(i int, c counter) int64 {
	return int64(w[i][confidence[c&15]&7]) * int64(stretchTable[c>>4])
}

func (w *weights) train(i int, c counter, step int32) {
	w[i][confidence[c&15]&7] += (int32(stretchTable[c>>4])*step + 1<<12) >> 13
}

func (w *weights) init(weight int32) {
	for i := range w {
		for k := range w[i] {
			w[i][k] = weight
		}
	}
}
