package model

import (
	"bytes"
	"math"
	"math/bits"
)

// A Coder is a binary arithmetic coder that writes or reads the control field of one frame (SPEC.md section 3).
// The field is a sequence of binary decisions, each coded with a probability from an adaptive model. Every method
// takes the value to write and returns the value written or read, and a reading Coder ignores the argument. A
// frame's syntax is therefore implemented once for both directions.
//
// A decision costs the negative logarithm of its probability: 0.014 bits for an outcome predicted at 99 %, and 6.6
// bits for the opposite. Only the total is rounded to bytes, so 300 well-predicted decisions take one or two.
//
// A Coder never fails and never reads outside its input. Past the end it reads zeros, which Overrun counts.
type Coder struct {
	// Literals holds the bytes that bypass the arithmetic coder. A writer's Literal appends to it. In a reader it
	// is the borrowed, unread remainder. Write and Read set it to nil, so the caller must assign it afterwards.
	Literals []byte
	// Work counts the decisions since Write or Read. The caller may add to it for other work.
	Work int

	reading bool
	lo, hi  uint64 // the current interval, including both ends
	x       uint64 // reader only: the next eight input bytes, which lie between lo and hi in valid input
	buf     []byte // the output (writer), or the borrowed remainder of the input (reader)
	kept    int    // writer only: the length of buf when Write was called
	over    int    // reader only: bytes read past the end

	allocated int
}

// Allocated returns how many bytes Int models have allocated while being used with c.
func (c *Coder) Allocated() int { return c.allocated }

// Write resets c as a writer that appends to dst, which it owns until Finish.
func (c *Coder) Write(dst []byte) {
	*c = Coder{hi: math.MaxUint64, buf: dst, kept: len(dst), allocated: c.allocated}
}

// Read resets c as a reader of the control field src, which is borrowed until the last read.
func (c *Coder) Read(src []byte) {
	*c = Coder{reading: true, hi: math.MaxUint64, buf: src, allocated: c.allocated}
	for range 8 {
		c.x = c.x<<8 | uint64(c.next())
	}
}

// Reading returns true after Read and false after Write.
func (c *Coder) Reading() bool { return c.reading }

// Overrun returns how many bytes were read past the end of the input. A valid control field needs up to 8, because
// the reader looks eight bytes ahead and Finish omits trailing zeros. A larger count means that the input is
// malformed.
func (c *Coder) Overrun() int { return c.over }

// next returns the next byte of the input, or 0 past its end.
func (c *Coder) next() byte {
	if len(c.buf) == 0 {
		c.over++
		return 0
	}
	b := c.buf[0]
	c.buf = c.buf[1:]
	return b
}

// tail returns the final bytes of the control field as the top n bytes of v. They are the shortest prefix that,
// followed by zeros, lies inside the current interval.
func (c *Coder) tail() (v uint64, n int) {
	for v < c.lo {
		n++
		v = c.hi &^ (math.MaxUint64 >> (8 * n))
	}
	return v, n
}

// Finish ends writing and returns dst with the control field appended. It adds between 0 and 8 final bytes, and
// omits the trailing zeros that a reader supplies itself.
func (c *Coder) Finish() []byte {
	v, n := c.tail()
	for i := range n {
		c.buf = append(c.buf, byte(v>>(56-8*i)))
	}
	return c.buf
}

// Complete reports whether a reading Coder has consumed all its input, and the input ends exactly as Finish would
// end it.
func (c *Coder) Complete() bool {
	v, n := c.tail()
	return c.x == v && len(c.buf)+8-c.over == n
}

// Padded is like Complete, but allows extra zeros at the end of the input.
func (c *Coder) Padded() bool {
	v, n := c.tail()
	return c.x == v && len(c.buf)+8-c.over >= n && len(bytes.TrimLeft(c.buf, "\x00")) == 0
}

// Cost returns the number of bits written so far, including fractions, for statistics. The difference between two
// calls is the cost of what was written or read between them. In a reader, only that difference has a meaning. This
// is the package's only use of floating point, and the output does not depend on it.
func (c *Coder) Cost() float64 {
	n := len(c.buf) - c.kept
	if c.reading {
		n = c.over - len(c.buf)
	}
	return float64(n)*8 + 64 - math.Log2(float64(c.hi-c.lo)+1)
}

// Len returns the bytes written so far, without those that Finish adds.
func (c *Coder) Len() int { return len(c.buf) - c.kept }

// split codes one decision whose probability of being 1 is p / 2^22, with 0 < p < 2^22. A 1 keeps the lower part
// of the interval and a 0 the upper, and neither part is ever empty. If the interval has fewer than 2^22 values
// while its ends still differ in their first byte, a 1 keeps only one value. That costs extra bits but is still
// correct.
func (c *Coder) split(p uint32, v int) int {
	c.Work++
	mid := c.lo + (c.hi-c.lo)>>probBits*uint64(p)
	if c.reading {
		v = 0
		if c.x <= mid {
			v = 1
		}
	}
	// The outcome of a mixed decision is hard to predict, so these assignments compile without a branch.
	lo, hi := mid+1, c.hi
	if v != 0 {
		lo, hi = c.lo, mid
	}
	c.lo, c.hi = lo, hi
	if (lo^hi)>>56 == 0 {
		c.shift()
	}
	return v
}

// shift moves out the leading bytes that both ends of the interval share.
func (c *Coder) shift() {
	for (c.lo^c.hi)>>56 == 0 {
		if c.reading {
			c.x = c.x<<8 | uint64(c.next())
		} else {
			c.buf = append(c.buf, byte(c.hi>>56))
		}
		c.lo <<= 8
		c.hi = c.hi<<8 | 0xff
	}
}

// Bit codes v, which is 0 or 1, with m's probability, and then trains m. It returns the value written or read.
func (c *Coder) Bit(m *Bit, v int) int {
	v = c.split(m.p(), v)
	m.update(v)
	return v
}

// Decide codes v, 0 or 1, where the caller's model gives a 1 the probability p / 2^16, p > 0.
func (c *Coder) Decide(p uint16, v int) int { return c.split(uint32(p)<<(probBits-16), v) }

// Bool is Bit for a bool.
func (c *Coder) Bool(m *Bit, v bool) bool {
	b := 0
	if v {
		b = 1
	}
	return c.Bit(m, b) != 0
}

// Bits codes the n low bits of v, with 0 <= n <= 64, most significant first. It uses no model, so each costs one
// bit. It suits random values such as a connection's initial sequence number.
func (c *Coder) Bits(v uint64, n int) uint64 {
	var out uint64
	for n--; n >= 0; n-- {
		out = out<<1 | uint64(c.split(1<<(probBits-1), int(v>>n)&1))
	}
	return out
}

// Literal codes n bytes outside the arithmetic coder. A writer appends b[:n] to Literals, and a reader takes n
// bytes from there. The result is borrowed from b or Literals. It reports false if a reader has fewer than n bytes
// left.
func (c *Coder) Literal(b []byte, n int) ([]byte, bool) {
	if !c.reading {
		c.Literals = append(c.Literals, b[:n]...)
		return b[:n], true
	}
	if n < 0 || n > len(c.Literals) {
		return nil, false
	}
	b = c.Literals[:n]
	c.Literals = c.Literals[n:]
	return b, true
}

// Index codes v < n without a model, in as many bits as n-1 has. A malformed frame can yield n or more, so the
// caller must check the result.
func (c *Coder) Index(v, n uint32) uint32 {
	if n <= 1 {
		return 0
	}
	return uint32(c.Bits(uint64(v), bits.Len32(n-1)))
}
