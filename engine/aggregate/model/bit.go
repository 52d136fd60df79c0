package model

import "math/bits"

const (
	probBits  = 22 // bits of a Bit that hold its probability
	countBits = 10 // bits of a Bit that count its updates

	// countLimit caps a Bit's update count, and so sets its slowest learning rate: the share of the error that an
	// update corrects falls from 1/1.5 to 1/256.5. A high limit is cheaper for steady traffic, and a low one
	// adapts sooner to change. On testdata/recorded, a limit of 1000 makes frames 0.8 % longer and 60 makes them
	// 1.3 % shorter. On captures of 20 to 40 s the figures are 0.6 % and 0.3 %, and 60 makes a fan-out to 500
	// clients 0.7 % longer.
	countLimit = 255
)

// A Bit is an adaptive probability model for one kind of binary decision. It holds the probability of a 1 in 22
// bits and an update count in 10 (SPEC.md 3.2). The top bit is stored inverted, so that the zero value is
// untrained and gives even odds.
//
// A decision that never changes costs 1 bit the first time, 0.26 the second, 0.038 the tenth and 0.0036 the
// hundredth. A different outcome after a thousand repeats costs 13.5 bits. A decision that is 1 once in a hundred
// times costs about its entropy, 0.081 bits.
type Bit uint32

// evenOdds is a probability of one half, shifted to its position in a Bit.
const evenOdds Bit = 1 << (probBits - 1) << countBits

// p returns the probability of a 1 in units of 2^-22.
func (m Bit) p() uint32 { return uint32(m^evenOdds) >> countBits }

// rates[n] is 2^16 / (n + 1.5), the share of the error that is corrected after n earlier updates, in units of
// 2^-16. A rate of 1 / (n + 1) would give the plain frequency of ones. The extra half keeps a single update from
// making the Bit certain.
var rates = func() (r [countLimit + 1]uint32) {
	for n := range r {
		r[n] = uint32(1 << 17 / (2*n + 3))
	}
	return r
}()

// update trains m with the outcome v.
func (m *Bit) update(v int) {
	p := m.p()
	n := uint32(*m) & (1<<countBits - 1)
	if v != 0 {
		p += uint32(uint64(1<<probBits-1-p) * uint64(rates[n]) >> 16)
	} else {
		p -= uint32(uint64(p) * uint64(rates[n]) >> 16)
	}
	if n < countLimit {
		n++
	}
	*m = Bit(p<<countBits|n) ^ evenOdds
}

// Symbol codes v < len(nodes) with a binary tree of models, most significant bit first. len(nodes) must be a power
// of two. One of 256 symbols costs 8 bits when untrained, and 0.03 bits the hundredth time that it repeats.
func (c *Coder) Symbol(nodes []Bit, v uint32) uint32 {
	n := uint32(len(nodes))
	node := uint32(1)
	for node < n {
		// node holds the bits coded so far, so this selects the next bit of v.
		shift := bits.LeadingZeros32(node) - bits.LeadingZeros32(n) - 1
		node = node<<1 | uint32(c.Bit(&nodes[node], int(v>>shift)&1))
	}
	return node - n
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}
