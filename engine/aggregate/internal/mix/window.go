package mix

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// A window holds the newest bytes in a ring, and an index of positions in it. A position
// that has been overwritten yields a poor prediction, which is the same at both ends.
type window struct {
	bytes []byte
	index []uint32 // An entry has 10 bits of its key above 22 bits of position.
	end   uint32   // end is the position of the next byte.
}

const positionMask = 1<<22 - 1

func (w *window) at(position uint32) byte { return w.bytes[position&uint32(len(w.bytes)-1)] }

func (w *window) push(b byte) {
	w.bytes[w.end&uint32(len(w.bytes)-1)] = b
	w.end++
}

func (w *window) append(b []byte) {
	for len(b) > 0 {
		n := copy(w.bytes[w.end&uint32(len(w.bytes)-1):], b)
		w.end += uint32(n)
		b = b[n:]
	}
}

// mark records the current position under a key, and returns the position that it replaces.
func (w *window) mark(key uint32) (previous uint32, ok bool) {
	entry := &w.index[key&uint32(len(w.index)-1)]
	old := *entry
	*entry = key&^positionMask | w.end&positionMask
	return w.end - (w.end-old)&positionMask, old^key <= positionMask
}

// prefetch loads the entry that mark will need for a key.
func (w *window) prefetch(key uint32) uint32 { return w.index[key&uint32(len(w.index)-1)] }

// matchLength returns how many bytes before a position equal the newest ones, up to limit.
func (w *window) matchLength(position, limit uint32) uint32 {
	n := uint32(0)
	mask := uint32(len(w.bytes) - 1)
	if a, b := position&mask, w.end&mask; a >= 8 && b >= 8 { // Most matches end within one word.
		differ := binary.LittleEndian.Uint64(w.bytes[a-8:]) ^ binary.LittleEndian.Uint64(w.bytes[b-8:])
		n = min(uint32(bits.LeadingZeros64(differ))/8, limit)
		if differ != 0 {
			return n
		}
	}
	for n < limit && w.at(position-1-n) == w.at(w.end-1-n) {
		n++
	}
	return n
}

// after returns the position after the first b among the n bytes at from, or else fallback.
func (w *window) after(b byte, from, n, fallback uint32) uint32 {
	for i := range n {
		if w.at(from+i) == b {
			return from + i + 1
		}
	}
	return fallback
}

// from returns the bytes from a position to the end of the ring, borrowed until the next write.
func (w *window) from(position uint32) []byte { return w.bytes[position&uint32(len(w.bytes)-1):] }

// holds reports whether b is at a position, in one piece.
func (w *window) holds(position uint32, b []byte) bool { return bytes.HasPrefix(w.from(position), b) }

// token returns the bytes at a position up to and including the first delimiter or separator,
// or the first limit bytes.
func (w *window) token(position uint32, limit int) []byte {
	b := w.from(position)
	b = b[:min(len(b), limit)]
	for i, v := range b {
		if classOf[v] >= delimiter {
			return b[:i+1]
		}
	}
	return b
}
