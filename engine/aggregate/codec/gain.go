package codec

import (
	"encoding/binary"
	"math/bits"
)

// The model takes a hundred times as long as zstd. This file decides whether a large message is worth that time.

// A byteCost is the size of a coder's output for costScale bytes of input.
type byteCost uint16

const (
	costScale = 4096
	// maxBulkCost is the highest cost at which the model continues a large message. Hexadecimal digits and machine
	// code cost more, and zstd does nearly as well on them.
	maxBulkCost byteCost = costScale * 7 / 16
	// The model clearly beats zstd if it needs at most clearGain percent of zstd's bytes. It needs 70 to 80 % for
	// noisy numbers, and 20 to 55 % for records and smooth curves.
	clearGain = 62
	// A segment has another kind of content if zstd needs less than otherContent percent of its recent cost.
	otherContent = 80
	// A new model has small tables and has learnt nothing, so it is compared with zstd only after trainingBytes.
	trainingBytes = 128 << 10
	// gainMemory is the number of segments that the means cover.
	gainMemory = 8
)

func costOf(input, output int) byteCost {
	return byteCost(min(costScale*output/max(input, 1), costScale))
}

// SetMetered says whether the link is billed by volume, so that any gain in bytes is worth its CPU time. The time
// slices and the CPU's budget still apply, because they protect the small messages.
func (e *Encoder) SetMetered(metered bool) { e.metered = metered }

// prefersBytes reports whether even a small gain in bytes is worth its CPU time.
func (e *Encoder) prefersBytes() bool { return e.metered || e.cpu.ample }

// A modelGain compares the model with zstd on the segments of a flow's large messages that the model has recently
// coded. The zero value favours the model.
type modelGain struct {
	model, zstd byteCost
}

// add records both costs of a segment.
func (g *modelGain) add(model, zstd byteCost) {
	g.model = ((gainMemory-1)*g.model + model) / gainMemory
	g.zstd = ((gainMemory-1)*g.zstd + zstd) / gainMemory
}

// isSmallFor reports whether the model is known to gain little on content like that of a span.
func (g *modelGain) isSmallFor(s *Span) bool {
	isClear := 100*int(g.model) <= clearGain*int(g.zstd)
	return !isClear && 100*int(s.zstdCost()) >= otherContent*int(g.zstd)
}

// zstdCost returns the estimated cost of the span's body as literal bytes.
func (s *Span) zstdCost() byteCost {
	if s.estimate == 0 {
		sample := s.Body[:min(len(s.Body), maxSample)]
		s.estimate = costOf(len(sample), estimateZstd(sample))
	}
	return s.estimate
}

// maxSample is the greatest length that estimateZstd accepts.
const maxSample = 2048

// estimateZstd returns about how many bytes b adds to a zstd frame: a fixed price for each repeat within b, and the
// entropy of the other bytes. It cannot see repeats of other segments, so it errs in favour of the model.
func estimateZstd(b []byte) int {
	const (
		minMatch  = 5
		matchBits = 16
		hashBits  = 10
	)

	var seen [1 << hashBits]uint16
	var counts [256]uint16
	matches := 0
	literals := 0

	for at := 0; at < len(b); {
		n := 0
		if at > 0 && at+minMatch <= len(b) {
			word := binary.LittleEndian.Uint32(b[at:])
			slot := &seen[word*0x9e3779b1>>(32-hashBits)]
			earlier := b[*slot:]
			*slot = uint16(at)
			if binary.LittleEndian.Uint32(earlier) == word {
				for at+n < len(b) && earlier[n] == b[at+n] {
					n++
				}
			}
		}

		if n >= minMatch {
			matches++
			at += n
			continue
		}

		counts[b[at]]++
		literals++
		at++
	}

	entropy := 0
	for _, n := range &counts {
		if n > 0 {
			entropy += int(n) * (log2(literals) - log2(int(n)))
		}
	}
	return (matches*matchBits + entropy/logScale) / 8
}

const logScale = 256

// log2 approximates the binary logarithm of a positive n, in units of 1/logScale. It avoids floating point, so that
// every CPU makes the same choices.
func log2(n int) int {
	whole := bits.Len(uint(n)) - 1
	fraction := n*logScale>>whole - logScale
	return whole*logScale + fraction + fraction*(logScale-fraction)/(3*logScale)
}
