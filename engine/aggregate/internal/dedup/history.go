// Package dedup replaces bytes that have crossed a lane before with references to them.
//
// Both ends of a direction keep the same [History] of recent bodies. The writer's [Finder]
// searches it, and a body is then coded as copies from the history with literal bytes between
// them (SPEC.md section 14). This is LZ77 with a window of megabytes that outlives the frame.
// A copy can start and end at any byte, so the boundaries of TCP segments do not matter.
//
// # Limitations
//
//   - The oldest bytes are evicted first, so a file that exceeds the history is never found.
//   - A body cannot refer to itself. Such repeats are left to the compressor of the literals.
//   - All flows share the history. A direction that isolates flows must not use one.
package dedup

import (
	"errors"
	"slices"

	"sheaf/engine/aggregate/model"
)

const (
	// minCopy is the length of the shortest copy.
	minCopy = 4
	// numCursors is how many interleaved downloads can continue without coding a distance.
	numCursors = 16
)

var (
	errCopyLength = errors.New("copy extends past the end of the body")
	errCopySource = errors.New("copy refers to bytes outside the history")
	errLiterals   = errors.New("not enough literal bytes")
)

// A Copy says that a part of a body equals a part of the history.
type Copy struct {
	At, Len int
	From    uint64 // From is a position, counted from the first byte that was ever stored.
}

func (c Copy) end() int { return c.At + c.Len }

// source returns the position that the copy would read if it reached the body's offset at.
func (c Copy) source(at int) uint64 { return c.From + uint64(at-c.At) }

// A History holds the recent bodies that both ends share. Its methods encode or decode, depending on the Coder.
type History struct {
	window
	// cursors are the positions at which recent bodies would continue, newest first.
	cursors [numCursors]uint64

	// Arrays of two are indexed by 0 for the first copy of a body and by 1 for the others.
	more, predicted, toEnd, store [2]model.Bit
	gap                           [2]model.Int
	cursor                        [numCursors]model.Bit
	distance, length              model.Int
	grow                          model.Bit
}

// New returns an empty history that may grow to limit bytes, a multiple of 8 KiB.
func New(limit int) History { return History{limit: limit} }

// Code codes a body whose length both ends know. A writer passes the body and its copies, in
// order and without overlap. A reader passes no copies and a buffer, which Code fills.
// It reports whether the body has copies.
func (h *History) Code(c *model.Coder, body []byte, copies []Copy) (copied bool, err error) {
	var last Copy
	cursor := numCursors - 1
	for i := 0; len(body)-last.end() >= minCopy && c.Bool(&h.more[min(i, 1)], i < len(copies)); i++ {
		var next Copy
		if i < len(copies) {
			next = copies[i]
		}
		if err := h.codeExtent(c, &next, last, len(body)); err != nil {
			return false, err
		}
		// A body's first copy may continue one of several interleaved downloads. A later copy is predicted to continue
		// the previous one, as it does if the bytes between them were only replaced.
		if i == 0 {
			cursor = h.codeFirstSource(c, &next)
		} else if from := last.source(next.At); c.Bool(&h.predicted[1], next.From == from) {
			next.From = from
		} else {
			h.codeDistance(c, &next)
		}
		if !h.contains(next.From, next.Len) {
			return false, errCopySource
		}
		if err := codeLiterals(c, body[last.end():next.At]); err != nil {
			return false, err
		}
		if c.Reading() {
			h.read(body[next.At:next.end()], next.From)
		}
		last = next
		copied = true
	}
	if copied {
		// The cursor that was used moves to the front. If none was used, the oldest is dropped.
		copy(h.cursors[1:], h.cursors[:cursor])
		h.cursors[0] = last.source(len(body))
	}
	return copied, codeLiterals(c, body[last.end():])
}

// codeExtent codes where the next copy lies in a body of n bytes.
func (h *History) codeExtent(c *model.Coder, next *Copy, last Copy, n int) error {
	later := min(last.Len, 1)
	gap := h.gap[later].Uint(c, uint64(next.At-last.end()))
	if gap > uint64(n-last.end()-minCopy) {
		return errCopyLength
	}
	next.At = last.end() + int(gap)
	if c.Bool(&h.toEnd[later], next.end() == n) {
		next.Len = n - next.At
		return nil
	}
	extra := h.length.Uint(c, uint64(next.Len-minCopy))
	if extra > uint64(n-next.At-minCopy) {
		return errCopyLength
	}
	next.Len = minCopy + int(extra)
	return nil
}

// codeFirstSource codes the position from which a body's first copy reads. It returns the index of the entry in
// h.cursors that the body replaces.
func (h *History) codeFirstSource(c *model.Coder, next *Copy) int {
	i := slices.Index(h.cursors[:], next.source(0))
	if !c.Bool(&h.predicted[0], i >= 0) {
		h.codeDistance(c, next)
		return numCursors - 1
	}
	i = int(c.Symbol(h.cursor[:], uint32(i)))
	next.From = h.cursors[i] + uint64(next.At)
	return i
}

func (h *History) codeDistance(c *model.Coder, next *Copy) {
	next.From = h.end - h.distance.Uint(c, h.end-next.From)
}

// codeLiterals appends b to the frame's literal bytes, or fills b from them when decoding.
func codeLiterals(c *model.Coder, b []byte) error {
	literals, ok := c.Literal(b, len(b))
	if !ok {
		return errLiterals
	}
	if c.Reading() {
		copy(b, literals)
	}
	return nil
}

// CodeStore codes whether the body that was just coded is to be stored.
func (h *History) CodeStore(c *model.Coder, copied, store bool) bool {
	if copied {
		return c.Bool(&h.store[1], store)
	}
	return c.Bool(&h.store[0], store)
}

// Store appends a copy of body. Whenever the history is full and below its limit, it codes
// whether to grow or to evict. A writer grows it up to target bytes.
func (h *History) Store(c *model.Coder, body []byte, target int) {
	for len(body) > 0 {
		if h.end%pageSize == 0 {
			size := h.capacity()
			h.turnPage(size < h.limit && (size < baseSize || c.Bool(&h.grow, size < target)))
		}
		body = body[h.write(body):]
	}
}
