package kafka

import (
	"encoding/binary"

	"sheaf/parsers"
)

// A reader parses a message that may be truncated. After the first error it stops advancing, and its methods
// return 0.
type reader struct {
	b    []byte // the available bytes, never more than the message
	at   int
	size int // bytes of the whole message
	bad  fault
}

// skip advances by n bytes and reports whether they were available.
func (r *reader) skip(n int) bool {
	switch {
	case r.bad != ok:
	case n > r.size-r.at:
		r.bad = faultTooShort
	case n > len(r.b)-r.at:
		r.bad = short
	default:
		r.at += n
	}
	return r.bad == ok
}

// take returns the next n bytes, nil when they are not there.
func (r *reader) take(n int) []byte {
	if !r.skip(n) {
		return nil
	}
	return r.b[r.at-n : r.at]
}

func (r *reader) u8() uint8 {
	if !r.skip(1) {
		return 0
	}
	return r.b[r.at-1]
}

func (r *reader) u16() uint16 {
	if !r.skip(2) {
		return 0
	}
	return binary.BigEndian.Uint16(r.b[r.at-2:])
}

func (r *reader) u32() uint32 {
	if !r.skip(4) {
		return 0
	}
	return binary.BigEndian.Uint32(r.b[r.at-4:])
}

// uvarint reads an unsigned varint of up to 32 bits.
func (r *reader) uvarint() uint32 {
	if r.bad == ok && r.at < len(r.b) && r.b[r.at] < 0x80 { // the common case
		r.at++
		return uint32(r.b[r.at-1])
	}
	v := uint32(0)
	for shift := 0; shift < 35; shift += 7 {
		c := r.u8()
		v |= uint32(c&0x7f) << shift
		if c < 0x80 {
			return v
		}
	}
	r.bad = faultNumber
	return 0
}

// tags reads the number of tagged fields, and reports whether there are any.
func (r *reader) tags() bool { return r.uvarint() > 0 }

// count reads the length of an array, and rejects one that has more elements than the message has bytes left.
func (r *reader) count(compact bool) int {
	n := uint32(0)
	if compact {
		n = max(r.uvarint(), 1) - 1
	} else {
		n = r.u32()
		if n == 1<<32-1 {
			n = 0
		}
	}
	if r.bad == ok && int64(n) > int64(r.size-r.at) {
		r.bad = faultCount
	}
	return bounded(n)
}

// bounded converts a size to an int without overflow on 32-bit platforms. An oversized value stays oversized.
func bounded(n uint32) int { return int(min(n, 2*maxMessage)) }

// length reads the length of a nullable string. It returns 0 for null.
func (r *reader) length(compact bool) int {
	if compact {
		return bounded(max(r.uvarint(), 1) - 1)
	}
	n := r.u16()
	if n == 0xffff {
		return 0
	}
	return int(n)
}

// string reads a string of n bytes. It rejects control characters even if the string is truncated.
func (r *reader) string(n int) (extent, fault) {
	switch {
	case r.bad != ok:
		return extent{}, r.bad
	case n > maxString:
		return extent{}, faultText
	}
	if s := r.b[:min(len(r.b), r.at+n)]; parsers.TokenEnd(s, r.at, ' ', 0x7f) < len(s) {
		return extent{}, faultText
	}
	p := extent{r.at, n}
	if !r.skip(n) {
		return extent{}, r.bad
	}
	return p, ok
}
