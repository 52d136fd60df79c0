package dedup

import (
	"math/bits"

	"github.com/cespare/xxhash/v2"
)

const (
	// anchorLen is how many bytes an anchor's hash covers.
	anchorLen = 32
	// anchorGap is the least distance between anchors. It bounds the work on repetitive data.
	anchorGap = 64
)

// An anchor is a position that was selected by the bytes that follow it. The same content
// therefore tends to get the same anchors wherever it appears, and only they need an index.
type anchor struct {
	pos  uint32 // pos is an offset in a body, or the low bits of a position in the history.
	hash uint32
}

// appendAnchors appends the anchors of b.
//
// A position qualifies if the low seven bits of four nearby bytes cancel under exclusive or.
// That holds for one position in 128 of random data, and for more if the alphabet is small.
// Unlike a rolling hash, the condition can be tested for eight positions in one word.
func appendAnchors(dst []anchor, b []byte) []anchor {
	const low = 0x7f7f7f7f7f7f7f7f
	for i := 0; i+8+anchorLen <= len(b); {
		s := b[i : i+16 : i+16]
		sum := (load(s, 0) ^ load(s, 1) ^ load(s, 3) ^ load(s, 7)) & low
		zeros := ^(sum + low) &^ low // Only a zero byte does not carry into its top bit.
		if zeros == 0 {
			i += 8
			continue
		}
		i += bits.TrailingZeros64(zeros) / 8
		dst = append(dst, anchor{uint32(i), uint32(xxhash.Sum64(b[i : i+anchorLen]))})
		i += anchorGap
	}
	return dst
}
