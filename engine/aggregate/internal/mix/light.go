package mix

import "sheaf/engine/aggregate/model"

// A lightMixer codes bytes that are mostly random: those of encoded data, and noisy binary fields. Long contexts
// rarely recur there, and each costs a cache miss. It therefore mixes two short contexts and the votes of two
// sources.
type lightMixer struct {
	weights              [2 * 2 * 4][2][8]int32
	topicBias, matchBias [numBiases]int32
}

func (l *lightMixer) init() {
	for i := range l.weights {
		for k := range 8 {
			l.weights[i][0][k] = 1 << 15
			l.weights[i][1][k] = 1 << 15
		}
	}
}

// encodedTree is for the high nibble of hexadecimal digits, base64 and the like.
var encodedTree = newTree([16][2]uint8{
	1: {2, 3}, {leaf + 3, leaf + 6}, {leaf + 4, 4}, {leaf + 7, 5}, {leaf + 5, 6}, {leaf + 2, 7}, {8, 9},
	{leaf, leaf + 1}, {10, 11}, {12, 13}, {14, 15}, {24, 25}, {26, 27}, {28, 29}, {30, 31},
})

// inEncodedData reports whether the cursor is in a new value that has both letters and digits.
func (c *cursor) inEncodedData() bool {
	return c.mode == inText && c.diverged && c.classes&(digit|letter) == digit|letter
}

// mixLight codes a byte under two contexts.
func (m *Model) mixLight(coder *model.Coder, c *cursor, p *prediction, first, second uint32, v byte) byte {
	if m.light == nil {
		m.light = m.newPart[lightMixer]()
		m.light.init()
	}
	first, second = hash(first, 2), hash(second, 4)
	p.loaded += m.mixer.prefetch([]uint32{first, second}, 0) + m.mixer.prefetch([]uint32{first, second}, leaf+v>>4)
	topicAt := c.bias(p, fromTopic)
	matchAt := c.bias(p, fromMatch)
	t := encodedTree
	if c.mode == inBinary {
		t = balancedTree
	}
	out := byte(0)
	prefix := byte(0)
	for isLow := range uint32(2) {
		a, b := m.mixer.bucket(first^uint32(prefix)<<1), m.mixer.bucket(second^uint32(prefix)<<1)
		topicVotes := t.votes(p.bytes[fromTopic], prefix)
		matchVotes := t.votes(p.bytes[fromMatch], prefix)
		topicBias := &m.light.topicBias[topicAt|isLow]
		matchBias := &m.light.matchBias[matchAt|isLow]
		weights := (*[4][2][8]int32)(m.light.weights[uint32(c.mode)<<3|isLow<<2:])
		sides := &t.sides[v>>4]
		node := uint8(1)
		for node < leaf {
			topic := int32(topicVotes[node])
			match := int32(matchVotes[node])
			ca := a[node]
			cb := b[node]
			w := &weights[topic&1<<1|match&1]
			wa := &w[0][confidence[ca&15]&7]
			wb := &w[1][confidence[cb&15]&7]
			sa := int32(stretchTable[ca>>4])
			sb := int32(stretchTable[cb>>4])
			prob := squash((topic**topicBias+match**matchBias)>>8 +
				int32((int64(*wa)*int64(sa)+int64(*wb)*int64(sb))>>16))
			y := int32(coder.Decide(uint16(prob), int(bit(sides[node] > 0))))
			step := (y<<16 - prob) * baseRate >> 6
			*wa += (sa*step + 1<<12) >> 13
			*wb += (sb*step + 1<<12) >> 13
			*topicBias += topic * (step >> 2)
			*matchBias += match * (step >> 2)
			a[node], b[node] = ca.updated(y), cb.updated(y)
			node = t.children[node][y&1]
		}
		out = out<<4 | (node - leaf)
		prefix = node
		v = v << 4
		t = balancedTree
	}
	return out
}
