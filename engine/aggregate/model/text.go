package model

// Text models the new bytes in an edit, and the small decisions around them (SPEC.md 3.6). The probability of each
// bit is mixed, with learned weights, from the predictions of three hashed contexts. All arithmetic uses integers,
// so every machine gets the same result. The zero value is untrained, and takes half a megabyte.
//
// With the position and the two preceding bytes as contexts, a JSON object of 113 bytes costs 5.5 bits per byte
// the first time and 0.55 the second. TestTextCost measures these figures.
type Text struct {
	table   [textBits]Bit               // models for bytes, indexed by a hash of their context
	fields  [textBits]Bit               // models for all other decisions, kept apart so that bytes do not disturb them
	weights [textSets][textInputs]int32 // stored minus textWeight, so that the zero value is untrained
}

const (
	// textBits is the number of entries in each of Text's two tables, which take 256 kB each. On
	// testdata/recorded, a quarter of that makes frames 0.7 % longer, and four times as much makes them 0.3 %
	// shorter. Most of the difference comes from RabbitMQ's long headers.
	textBits   = 1 << 16
	textInputs = 3
	textSets   = 4 // weight sets: one for each class of preceding byte, and an unused set 0

	// textWeight is the initial weight of each input, 0.4 in units of 2^-16, so three inputs that agree are
	// slightly more confident than one. The weights adapt, so values from 0.3 to 0.6 change the output by at most
	// 0.01 %.
	textWeight = 1 << 16 * 4 / 10

	// textRate is the learning rate of the weights. Half this rate is as good. Twice the rate makes frames 0.1 %
	// longer, and fixed weights make them 0.3 % longer.
	textRate = 6

	textWeightLimit = 1 << 20 // a weight of 16
)

// A table is a hash table of models for decisions other than the bits of new bytes.
type table []Bit

// at returns the model for a context. Collisions are harmless, because they are the same at both ends.
func (t table) at(ctx uint32) *Bit { return &t[uint64(ctx*0x9e3779b1)*uint64(len(t))>>32] }

// Uint codes an unsigned number in the context ctx. It is like Int.Uint but models four bits below the leading
// one, because it codes lengths and differences, of which each field has a few typical values.
func (t *Text) Uint(c *Coder, ctx uint32, v uint64) uint64 {
	return table(t.fields[:]).number(c, ctx, v)
}

// number implements Text.Uint for any table.
func (t table) number(c *Coder, ctx uint32, v uint64) uint64 {
	ctx *= 0x2545f491
	n := 0
	for n < 64 && c.Bool(t.at(ctx+uint32(n)), v>>n != 0) {
		n++
	}
	if n <= 1 {
		return uint64(n)
	}
	out := uint64(1)
	i := n - 2
	for ; i >= 0 && i > n-2-4; i-- {
		out = out<<1 | uint64(c.Bit(t.at(ctx+uint32(n)<<16^uint32(out)<<4^0x5bd1e995), int(v>>i)&1))
	}
	if i >= 0 {
		out = out<<(i+1) | c.Bits(v&(1<<(i+1)-1), i+1)
	}
	return out
}

// Byte codes one byte, predicted from three context hashes. set selects the mixing weights and must be below 4. It
// takes about 150 ns.
func (t *Text) Byte(c *Coder, set int, ctx [textInputs]uint32, b byte) byte {
	w := &t.weights[set]
	node := uint32(1)
	for i := 7; i >= 0; i-- {
		var in [textInputs]*Bit
		var st [textInputs]int32
		sum := int64(0)
		for k := range in {
			in[k] = &t.table[(ctx[k]+node*0x3d4d51cb)*0x9e3779b1>>16]
			st[k] = stretch(in[k].p() >> (probBits - 12))
			sum += int64(w[k]+textWeight) * int64(st[k])
		}
		p := squash(int32(sum >> 16))
		v := c.split(uint32(p)<<(probBits-12)+1<<(probBits-13), int(b>>i)&1)
		miss := int32(v<<12) - p
		for k := range in {
			in[k].update(v)
			w[k] = max(-textWeightLimit, min(textWeightLimit, w[k]+(st[k]*miss*textRate+1<<9)>>10))
		}
		node = node<<1 | uint32(v)
	}
	return byte(node)
}

// squash is the logistic function. It returns the 12-bit probability 4096 / (1 + e^(-x/256)), between 1 and 4095.
// squash(0) is 2047 and squash(256) is 2994.
func squash(x int32) int32 {
	if x > 2047 {
		return 4095
	}
	if x < -2047 {
		return 1
	}
	w := x & 127
	i := x>>7 + 16
	return (squashTable[i]*(128-w) + squashTable[i+1]*w + 64) >> 7
}

// squashTable holds squash at multiples of 128, from -2048.
var squashTable = [33]int32{1, 2, 3, 6, 10, 16, 27, 45, 73, 120, 194, 310, 488, 747, 1101,
	1546, 2047, 2549, 2994, 3348, 3607, 3785, 3901, 3975, 4022,
	4050, 4068, 4079, 4085, 4089, 4092, 4093, 4094}

// stretch is the inverse of squash: it converts a 12-bit probability to a logit. Adding logits gives confident
// inputs more influence than adding probabilities would.
func stretch(p uint32) int32 { return int32(stretchTable[p]) }

var stretchTable = func() (t [4096]int16) {
	next := 0
	for x := int32(-2047); x <= 2047; x++ {
		v := int(squash(x))
		for ; next <= v; next++ {
			t[next] = int16(x)
		}
	}
	for ; next < 4096; next++ {
		t[next] = 2047
	}
	return t
}()
