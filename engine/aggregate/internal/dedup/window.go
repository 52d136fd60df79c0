package dedup

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

const (
	// pageSize is the unit of allocation and eviction. Pages let a window grow without copying.
	pageSize = 8 << 10
	// baseSize is the size that a window reaches unconditionally.
	baseSize = 32 << 10
)

// A window holds the bytes of a stream from position start up to position end.
type window struct {
	pages      []*[pageSize]byte // pages is a ring.
	oldest     int               // oldest is the index of the page at start.
	start, end uint64            // start is a multiple of pageSize.
	limit      int
}

func (w *window) capacity() int { return len(w.pages) * pageSize }

// Held returns the allocated bytes.
func (w *window) Held() int { return MaxHeld(w.capacity()) }

// MaxHeld returns the most that a History with the given limit allocates, in bytes.
func MaxHeld(limit int) int {
	const listEntry = 16 // The list of pages can have twice the capacity that it needs.
	return limit / pageSize * (pageSize + listEntry)
}

// turnPage appends an empty page. Unless the window grows, it reuses the oldest one.
func (w *window) turnPage(grow bool) {
	if grow {
		w.pages = slices.Insert(w.pages, w.oldest, new([pageSize]byte))
	} else {
		w.start += pageSize
	}
	w.oldest = (w.oldest + 1) % len(w.pages)
}

// page returns the rest of the page that contains pos, borrowed from the window.
func (w *window) page(pos uint64) []byte {
	i := w.oldest + int((pos-w.start)/pageSize)
	if i >= len(w.pages) {
		i -= len(w.pages)
	}
	return w.pages[i][pos%pageSize:]
}

// write appends as much of b as fits into the newest page and returns that length.
func (w *window) write(b []byte) int {
	n := copy(w.page(w.end), b)
	w.end += uint64(n)
	return n
}

// contains reports whether the window holds the n bytes from pos on.
func (w *window) contains(pos uint64, n int) bool {
	return pos >= w.start && pos <= w.end && uint64(n) <= w.end-pos
}

// tail returns the stored bytes from pos to the end of their page, borrowed from the window. The window must
// contain pos.
func (w *window) tail(pos uint64) []byte {
	b := w.page(pos)
	return b[:min(uint64(len(b)), w.end-pos)]
}

// read fills dst with the bytes from pos on, which the window must contain.
func (w *window) read(dst []byte, pos uint64) {
	for n := 0; n < len(dst); {
		n += copy(dst[n:], w.tail(pos+uint64(n)))
	}
}

// matchForward returns how many leading bytes of b equal those from pos on.
func (w *window) matchForward(b []byte, pos uint64) (n int) {
	for w.contains(pos, n+1) {
		tail := w.tail(pos + uint64(n))
		k := commonPrefix(b[n:], tail)
		n += k
		if k < len(tail) {
			break
		}
	}
	return n
}

// matchBackward returns how many trailing bytes of b equal those before pos.
func (w *window) matchBackward(b []byte, pos uint64) (n int) {
	for pos--; n < len(b) && w.contains(pos, 1) && w.tail(pos)[0] == b[len(b)-1-n]; pos-- {
		n++
	}
	return n
}

func commonPrefix(a, b []byte) (n int) {
	limit := min(len(a), len(b))
	for ; n+8 <= limit; n += 8 {
		if diff := load(a, n) ^ load(b, n); diff != 0 {
			return n + bits.TrailingZeros64(diff)/8
		}
	}
	for n < limit && a[n] == b[n] {
		n++
	}
	return n
}

func load(b []byte, at int) uint64 { return binary.LittleEndian.Uint64(b[at:]) }
