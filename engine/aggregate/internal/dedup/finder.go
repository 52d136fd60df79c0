package dedup

import (
	"math/bits"
	"slices"
	"unsafe"
)

const (
	// minLong is the shortest copy that Long returns, unless it is the whole body. In a large
	// frame, zstd codes shorter repeats faster.
	minLong = 128
	// wordLen is the shortest copy that saves more than its distance costs. The dense index hashes this many
	// bytes.
	wordLen = 6
	// loadLen is how many bytes hashWord reads.
	loadLen = 8

	// The indexes have one entry for this many bytes of history.
	bytesPerAnchor = 64
	bytesPerWord   = 4
	// maxWords bounds the index of words to 1 MiB, which covers a few large messages.
	maxWords = 1 << 17
)

// A Finder searches the encoder's History for repeats. For each body, the encoder calls Long, optionally All, and
// then Index if it has stored the body. The zero value is ready to use.
//
// The indexes are hash tables in which the newest entry wins. Every candidate is compared with the history, so a
// stale entry or a collision can cost bytes but cannot corrupt a body.
type Finder struct {
	anchors []anchor // anchors is a sparse index of the whole history.
	words   []anchor // words is a dense index of the bodies that were passed to All.

	// These describe the current body.
	bodyAnchors []anchor
	long, all   []Copy
	dense       bool
}

// Held returns the allocated bytes.
func (f *Finder) Held() int {
	return (cap(f.anchors)+cap(f.words)+cap(f.bodyAnchors))*int(unsafe.Sizeof(anchor{})) +
		(cap(f.long)+cap(f.all))*int(unsafe.Sizeof(Copy{}))
}

// Long returns the long copies of body, borrowed until the next call. It is fast enough for
// every byte of a bulk transfer.
func (f *Finder) Long(h *History, body []byte) []Copy {
	f.long = f.long[:0]
	f.dense = false
	f.bodyAnchors = appendAnchors(f.bodyAnchors[:0], body)
	done := 0
	if c := resume(h, body); c.Len >= max(min(minLong, len(body)), minCopy) {
		f.long = append(f.long, c)
		done = c.Len
	}
	if len(f.anchors) == 0 {
		return f.long
	}
	for _, a := range f.bodyAnchors {
		if old := slot(f.anchors, a.hash); int(a.pos) >= done && old.hash == a.hash {
			if c := h.extend(body, done, int(a.pos), h.position(old.pos)); c.Len >= minLong {
				f.long = append(f.long, c)
				done = c.end()
			}
		}
	}
	return f.long
}

// resume returns the longest copy that starts where a recent body's last copy left off, as the next segment of a
// repeated download does.
func resume(h *History, body []byte) (best Copy) {
	for i, pos := range &h.cursors {
		if i > 0 && pos == h.cursors[i-1] {
			continue
		}
		if n := h.matchForward(body, pos); n > best.Len {
			best = Copy{Len: n, From: pos}
		}
	}
	return best
}

// All adds short copies to those that Long has just found in body. It tries every position, which is worthwhile
// for messages that resemble recent ones. The result is borrowed until the next call.
func (f *Finder) All(h *History, body []byte) []Copy {
	f.all = f.all[:0]
	f.dense = true
	f.words = grown(f.words, min(h.capacity()/bytesPerWord, maxWords))
	var last Copy
	for _, c := range f.long {
		f.searchGap(h, body[:c.At], last)
		f.all = append(f.all, c)
		last = c
	}
	f.searchGap(h, body, last)
	return f.all
}

// searchGap finds the copies between last and the end of body.
func (f *Finder) searchGap(h *History, body []byte, last Copy) {
	for at := last.end(); at+minCopy <= len(body); {
		var best Copy
		// After a changed field, the previous source often matches again and needs no distance.
		if from := last.source(at); last.Len > 0 && h.contains(from, minCopy) && h.page(from)[0] == body[at] {
			best = Copy{At: at, From: from, Len: h.matchForward(body[at:], from)}
		}
		if at+loadLen <= len(body) {
			hash := hashWord(body, at)
			if old := slot(f.words, hash); old.hash == hash {
				if c := h.extend(body, last.end(), at, h.position(old.pos)); c.Len >= best.Len+wordLen {
					best = c
				}
			}
		}
		if best.Len < minCopy {
			at++
			continue
		}
		f.all = append(f.all, best)
		last = best
		at = best.end()
	}
}

// Index makes the current body searchable. It must be the last one that h has stored.
func (f *Finder) Index(h *History, body []byte) {
	start := uint32(h.end) - uint32(len(body))
	f.anchors = grown(f.anchors, h.capacity()/bytesPerAnchor)
	copies := f.long
	for _, a := range f.bodyAnchors {
		for len(copies) > 0 && copies[0].end() <= int(a.pos) {
			copies = copies[1:]
		}
		// Copied bytes keep their old entry, which points into the complete original instead of this fragment.
		if len(copies) == 0 || int(a.pos) < copies[0].At {
			*slot(f.anchors, a.hash) = anchor{start + a.pos, a.hash}
		}
	}
	// Every other position is enough, because matches are extended backwards.
	for at := 0; f.dense && at+loadLen <= len(body); at += 2 {
		hash := hashWord(body, at)
		*slot(f.words, hash) = anchor{start + uint32(at), hash}
	}
}

// position returns the newest position that has the given low bits.
func (w *window) position(low uint32) uint64 { return w.end - uint64(uint32(w.end)-low) }

// extend grows a match between body[at] and the history position from in both directions, but not below
// body[floor]. It returns an empty copy if fewer than wordLen bytes match forwards.
func (w *window) extend(body []byte, floor, at int, from uint64) Copy {
	n := w.matchForward(body[at:], from)
	if n < wordLen {
		return Copy{}
	}
	back := w.matchBackward(body[floor:at], from)
	return Copy{At: at - back, Len: back + n, From: from - uint64(back)}
}

func hashWord(b []byte, at int) uint32 {
	// The top bits of the product are the best mixed, and slot uses the low ones.
	return uint32(bits.ReverseBytes64(load(b, at) << (64 - 8*wordLen) * 0x9e3779b97f4a7c15))
}

func slot(table []anchor, hash uint32) *anchor { return &table[hash&uint32(len(table)-1)] }

// grown doubles a table until it has n entries. Both halves start as copies of the old table,
// so every entry is still found under its hash.
func grown(table []anchor, n int) []anchor {
	if table == nil {
		table = make([]anchor, 256)
	}
	for len(table) < n {
		table = slices.Repeat(table, 2)
	}
	return table
}
