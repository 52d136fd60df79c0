package transfer

import (
	"slices"
	"sync"
)

const pageSize = 16 << 10

type page = [pageSize]byte

var freePages = sync.Pool{New: func() any { return new(page) }}

// A buffer holds bytes of a stream at their offsets. An empty buffer holds no pages, so idle lanes
// cost no memory. The caller bounds the offsets, and knows which of them it has written.
type buffer struct {
	first int64 // first is the number of pages[0].
	pages []*page
}

// write stores a copy of b.
func (f *buffer) write(offset int64, b []byte) {
	for len(b) > 0 {
		i := int(offset/pageSize - f.first)
		for len(f.pages) <= i {
			f.pages = append(f.pages, nil)
		}
		if f.pages[i] == nil {
			f.pages[i] = freePages.Get().(*page)
		}
		n := copy(f.pages[i][offset%pageSize:], b)
		offset += int64(n)
		b = b[n:]
	}
}

// appendSpan appends bytes that were written and not released.
func (f *buffer) appendSpan(dst []byte, s span) []byte {
	for s.from < s.to {
		b := f.pages[s.from/pageSize-f.first][s.from%pageSize:]
		b = b[:min(len(b), s.len())]
		dst = append(dst, b...)
		s.from += int64(len(b))
	}
	return dst
}

// release frees the bytes below an offset, which must not decrease. If none beyond it are needed,
// it frees the last page too.
func (f *buffer) release(offset int64, empty bool) {
	n := int(min(offset/pageSize-f.first, int64(len(f.pages))))
	if empty {
		n = len(f.pages)
	}
	for _, p := range f.pages[:n] {
		if p != nil {
			freePages.Put(p)
		}
	}
	f.first = offset / pageSize
	f.pages = slices.Delete(f.pages, 0, n)
}
