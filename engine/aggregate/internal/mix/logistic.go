package mix

import "math/bits"

// A logit is log2(p / (1-p)) in units of 1/256. The tables that convert between logits and
// probabilities are built with integers, so they are the same on every CPU.
const maxLogit = 4095

var (
	squashTable  [2 * (maxLogit + 1)]uint16
	stretchTable [1 << 12]int16 // It is indexed by the probability bits of a counter.
	logTable     [256]uint8     // It holds 256 * log2(1 + i/256).
)

func init() {
	for i := range logTable {
		x := uint64(256+i) << 22
		for range 8 { // Each squaring yields one bit of the logarithm.
			x = x * x >> 30
			logTable[i] = logTable[i]<<1 | uint8(x>>31)
			x >>= x >> 31
		}
	}
	for p := range uint32(len(stretchTable)) {
		stretchTable[p^2048] = int16(log2(uint64(2*p+1)) - log2(uint64(8191-2*p)))
	}
	const step = 4283353945 // This is 2^32 * 2^(-1/256).
	odds := uint64(1 << 32)
	for x := range maxLogit + 1 {
		p := 1 << 48 / (1<<32 + odds)
		squashTable[maxLogit+x] = uint16(p)
		squashTable[maxLogit-x] = uint16(1<<16 - p)
		odds = odds * step >> 32
	}
}

// squash converts a logit to a probability between 0 and 2^16, both exclusive.
func squash(logit int32) int32 {
	return int32(squashTable[min(max(logit, -maxLogit), maxLogit)+maxLogit])
}

// log2 returns 256 * log2(x) for x > 0.
func log2(x uint64) int32 {
	zeros := bits.LeadingZeros64(x)
	return int32(63-zeros)<<8 | int32(logTable[uint8(x<<(zeros&63)>>55)])
}

func hash(a, b uint32) uint32 {
	a = (a*0x2c1b3c6d + b + 1) * 0x9e3779b1
	return a ^ a>>15
}

func bit(b bool) uint32 {
	if b {
		return 1
	}
	return 0
}
