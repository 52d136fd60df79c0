package mix

import (
	"math/bits"
	"slices"
	"unsafe"

	"sheaf/engine/aggregate/model"
)

const (
	// initialSize and maxSize bound the tables, in bytes.
	initialSize = 32 << 10
	maxSize     = 16 << 20

	// Tables of lightSize or more grow only if they fill within growthPeriod milliseconds, with
	// at least busyClaims new contexts. Otherwise a trickle of messages would take every model to
	// its limit in the end.
	lightSize    = 256 << 10
	busyClaims   = 4096
	growthPeriod = 10 * 60 * 1000

	// Overhead is the size of a Model without its tables, in bytes.
	Overhead = int(unsafe.Sizeof(Model{}))
)

// A Model is the state of one direction of a lane. The writer and the reader each have one,
// and make the same calls in the same order.
type Model struct {
	size, limit int
	periodStart uint32

	mixer  mixer
	window window
	gates  []gate
	trends []trend

	gateBits      [numModes][noDigit + 1][8][8][2]model.Bit
	tokenBits     [numSources][8][2]model.Bit
	guessBits     [numPurposes][8]model.Bit
	sameHeader    [2][2]model.Bit
	sameShape     [sameTopic + 1]model.Bit
	byteWeights   [numByteWeights]weights
	numberWeights [numPurposes][2]weights
	sourceBias    [numSources][numBiases]int32
	curveWeights  [numCurveWeights]int32

	topics uint32 // topics counts the topics so far.
	last   Topic  // last is the topic of the newest message.

	suspended   [MaxSuspended]cursor
	suspensions uint32
}

// New returns a model whose tables may grow to limit bytes, a power of two of at least 16 KiB.
func New(limit int) *Model {
	size := min(initialSize, limit)
	m := &Model{
		size: size, limit: min(limit, maxSize),
		mixer:  mixer{buckets: make([]bucket, size/2/32)},
		window: window{bytes: make([]byte, size/4), index: make([]uint32, size/8/4)},
		gates:  make([]gate, size/16/4),
		trends: make([]trend, size/16/32),
	}
	for i := range m.byteWeights {
		m.byteWeights[i].init(1 << 14)
	}
	for i := range m.numberWeights {
		m.numberWeights[i][0].init(5 << 12)
		m.numberWeights[i][1].init(5 << 12)
	}
	for i := range m.curveWeights {
		m.curveWeights[i] = 5 << 13
	}
	return m
}

// Size returns the memory that the model holds, in bytes. It is 0 for a nil model.
func (m *Model) Size() int {
	if m == nil {
		return 0
	}
	return Overhead + m.size
}

// grow doubles the tables if they are filling up. Each is indexed by the low bits of a hash
// or a position, so two copies of it keep every entry reachable.
func (m *Model) grow(clock uint32) {
	if m.size == m.limit || m.size >= lightSize && clock-m.periodStart > growthPeriod {
		m.periodStart, m.mixer.claimed = clock, 0
	}
	if m.mixer.claimed < uint32(len(m.mixer.buckets)/2) || m.size >= lightSize && m.mixer.claimed < busyClaims {
		return
	}
	m.size, m.periodStart = 2*m.size, clock
	m.mixer.buckets = slices.Repeat(m.mixer.buckets, 2)
	m.window.bytes, m.window.index = slices.Repeat(m.window.bytes, 2), slices.Repeat(m.window.index, 2)
	m.gates, m.trends = slices.Repeat(m.gates, 2), slices.Repeat(m.trends, 2)
}

// A Purpose says what a number stands for. Each purpose has its own weights and counters.
type Purpose uint8

// The exported purposes are for the syntax around a message.
const (
	ForTemplate Purpose = iota
	ForBase
	ForMethod
	forFormat
	forHeader
	forLength
	numPurposes
)

// Number codes v, which is below 2^18. It takes one decision if v equals the guess, and at
// most 24 otherwise.
func (m *Model) Number(c *model.Coder, purpose Purpose, contexts *Contexts, guess, v uint32) uint32 {
	var s selection
	w, prefix := &m.numberWeights[purpose], uint32(purpose+1)<<24
	if m.codeGuess(c, purpose, *contexts, guess, v == guess) {
		return guess
	}
	// The number of octal digits follows in unary, and then the digits.
	m.mixer.find(&s, contexts, prefix|1, 0)
	digits, want := uint32(1), uint32(bits.Len32(v)+2)/3
	for ; digits < 6; digits++ {
		if y, _ := m.mixer.code(c, &s, &w[1], digits, 0, bit(want > digits)); y == 0 {
			break
		}
	}
	out := uint32(0)
	for left := digits; left > 0; left-- {
		m.mixer.find(&s, contexts, prefix|digits<<21|left<<18|out, 0)
		node := uint32(1)
		for i := range uint32(3) {
			y, _ := m.mixer.code(c, &s, &w[1], node, 0, v>>(3*left-1-i)&1)
			node = node<<1 | y
		}
		out = out<<3 | node&7
	}
	return out
}

// codeGuess codes whether a guess is right. It is not mixed while guesses keep being right in
// the second context.
func (m *Model) codeGuess(c *model.Coder, purpose Purpose, contexts Contexts, guess uint32, right bool) bool {
	g, _ := m.gate(hash(contexts[1]+uint32(purpose), guess))
	if run := g.runs[0]; run >= reliableGuess {
		right = c.Bool(&m.guessBits[purpose][runClass[run]], right)
	} else {
		for i := 1; i < numContexts; i++ {
			contexts[i] += guess * 0x85ebca6b
		}
		var s selection
		m.mixer.find(&s, &contexts, uint32(purpose+1)<<24, 0)
		y, _ := m.mixer.code(c, &s, &m.numberWeights[purpose][0], 1, 0, bit(right))
		right = y == 1
	}
	g.update(0, right)
	return right
}
