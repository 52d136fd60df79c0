package model

import (
	"math/bits"
	"unsafe"
)

// modelled is how many bits below the leading one of a number are learned. Each one
// more doubles an Int, which has up to 2.1 kB. With 2 the frames of testdata/recorded are
// 0.8 % longer, with 4 they are 0.5 % shorter; in captures of 20 to 40 s it is 0.2 %
// and 0.1 %.
const modelled = 3

// An Int codes numbers: their length in bits in unary, then the bits below the
// leading one, of which the first three are learned (SPEC.md 3.4). Its zero value is
// untaught. An Int must not be copied after its first use.
//
// Small numbers and those that come again are cheap: 0 costs 1 bit untaught, 7 costs
// 6 and 1000 costs 20; at the hundredth time 7 costs 0.02 bits and 1000 costs 6.05,
// as its last 6 bits are not learned. Numbers below 256 of which none is more likely
// than another cost 8.04.
type Int struct {
	// Each array is allocated for the first number that needs it. Many Ints never see one.
	short *[shortLengths]lengthBits
	long  *[65 - shortLengths]lengthBits
	sign  [2]Bit // whether it is negative, by whether it is above 1
}

// shortLengths covers the numbers of 15 bits.
const shortLengths = 16

// lengthBits are the models for one length of number. Bit 0 says whether a number is longer.
// The others are a tree for the bits below its leading one.
type lengthBits [1 << modelled]Bit

func (m *Int) length(c *Coder, n int) *lengthBits {
	if n < shortLengths {
		return &allocated(c, &m.short)[n]
	}
	return &allocated(c, &m.long)[n-shortLengths]
}

// allocated returns *p, which it allocates and counts on first use.
func allocated[T any](c *Coder, p **T) *T {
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
	below, node := m.length(c, n), 1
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

// Int codes v: its magnitude, which of -2^63 is 2^63, then its sign, but of 0.
func (m *Int) Int(c *Coder, v int64) int64 {
	mag := m.Uint(c, magnitude(v))
	if mag == 0 {
		return 0
	}
	return m.signed(c, mag, v < 0)
}

// nonzero codes v, which is not 0: its magnitude is at least 1, so one less is coded.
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

// magnitude returns how far v is from 0.
func magnitude(v int64) uint64 {
	if v < 0 {
		return -uint64(v)
	}
	return uint64(v)
}
