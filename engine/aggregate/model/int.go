package model

import (
	"math/bits"
	"unsafe"
)

// modelled is how many bits below a number's leading one have adaptive models. Each further bit doubles the size
// of an Int, which is up to 2.1 kB. On testdata/recorded, 2 makes frames 0.8 % longer and 4 makes them 0.5 %
// shorter. On captures of 20 to 40 s the figures are 0.2 % and 0.1 %.
const modelled = 3

// An Int is an adaptive model for integers (SPEC.md 3.4). It codes a number's bit length in unary, and then the
// bits below the leading one, of which only the first three are modelled. The zero value is untrained. An Int must
// not be copied after its first use.
//
// Small and repeated numbers are cheap. Untrained, 0 costs 1 bit, 7 costs 6 and 1000 costs 20. The hundredth 7
// costs 0.02 bits, and the hundredth 1000 costs 6.05 because its last 6 bits are not modelled. Uniformly random
// numbers below 256 cost 8.04 bits.
type Int struct {
	// Each array is allocated when a number first needs it, which for many Ints is never.
	short *[shortLengths]lengthBits
	long  *[65 - shortLengths]lengthBits
	sign  [2]Bit // whether the number is negative, indexed by whether its magnitude exceeds 1
}

// shortLengths covers numbers of up to 15 bits.
const shortLengths = 16

// lengthBits are the models for one length of number. Bit 0 says whether a number is longer.
// The others are a tree for the bits below its leading one.
type lengthBits [1 << modelled]Bit

func (m *Int) length(c *Coder, n int) *lengthBits {
	if n < shortLengths {
		return &c.allocate(&m.short)[n]
	}
	return &c.allocate(&m.long)[n-shortLengths]
}

// allocate returns *p, which it allocates and counts on first use.
func (c *Coder) allocate[T any](p **T) *T {
	if *p == nil {
		*p = new(T)
		c.allocated += int(unsafe.Sizeof(**p))
	}
	return *p
}

// Uint codes v.
func (m *Int) Uint(c *Coder, v uint64) uint64 {
	want := bits.Len64(v)
	n := 0
	for n < 64 && c.Bit(&m.length(c, n)[0], b2i(want > n)) != 0 {
		n++
	}
	if n <= 1 {
		return uint64(n)
	}
	out := uint64(1)
	below := m.length(c, n)
	node := 1
	i := n - 2
	for ; i >= 0 && i > n-2-modelled; i-- {
		b := c.Bit(&below[node], int(v>>i)&1)
		node = node<<1 | b
		out = out<<1 | uint64(b)
	}
	if i >= 0 {
		out = out<<(i+1) | c.Bits(v&(1<<(i+1)-1), i+1)
	}
	return out
}

// Int codes the magnitude of v, and then its sign unless v is 0. The magnitude of -2^63 is 2^63.
func (m *Int) Int(c *Coder, v int64) int64 {
	mag := m.Uint(c, magnitude(v))
	if mag == 0 {
		return 0
	}
	return m.signed(c, mag, v < 0)
}

// nonzero codes v, which must not be 0, as its magnitude minus one and its sign.
func (m *Int) nonzero(c *Coder, v int64) int64 {
	return m.signed(c, m.Uint(c, magnitude(v)-1)+1, v < 0)
}

// signed codes the sign of a number whose magnitude is known, and returns the number.
func (m *Int) signed(c *Coder, mag uint64, negative bool) int64 {
	if c.Bool(&m.sign[b2i(mag > 1)], negative) {
		return -int64(mag)
	}
	return int64(mag)
}

// magnitude returns the absolute value of v.
func magnitude(v int64) uint64 {
	if v < 0 {
		return -uint64(v)
	}
	return uint64(v)
}
