package codec

import "encoding/binary"

// maxBlocks is the most blocks that a SACK option can have (RFC 2018 section 3). The option takes 2 bytes plus 8
// for each block, and TCP has 40 bytes for options.
const maxBlocks = 4

// sackBlocks returns how many blocks a SACK option of n bytes has, or 0 if the length is invalid.
func sackBlocks(n int) int {
	if n%8 != 2 || n > 2+8*maxBlocks {
		return 0
	}
	return n / 8
}

// A sack holds the blocks of a SACK option. They report data received after a gap, and the first may instead
// report a duplicate (RFC 2883).
type sack struct {
	n      int
	blocks [maxBlocks]block
}

// A block is a range of sequence numbers that includes left and excludes right.
type block struct{ left, right uint32 }

// take reads n blocks from the start of b into s, and zeroes them in b.
func (s *sack) take(b []byte, n int) {
	*s = sack{n: n}
	for i := range s.blocks[:n] {
		s.blocks[i] = block{binary.BigEndian.Uint32(b[8*i:]), binary.BigEndian.Uint32(b[8*i+4:])}
	}
	clear(b[:8*n])
}

func (s *sack) put(b []byte) {
	for i, k := range s.blocks[:s.n] {
		binary.BigEndian.PutUint32(b[8*i:], k.left)
		binary.BigEndian.PutUint32(b[8*i+4:], k.right)
	}
}

// contains reports whether b lies inside one of the first n blocks.
func (s *sack) contains(b block, n int) bool {
	for _, k := range s.blocks[:n] {
		if int32(b.left-k.left) >= 0 && int32(k.right-b.right) >= 0 {
			return true
		}
	}
	return false
}

// holdSack returns storage for a segment's n SACK blocks. It is valid until the end of the frame (encoder) or
// group (decoder).
func (x *codec) holdSack(n int) *sack {
	x.sacks = append(x.sacks, sack{n: n})
	return &x.sacks[len(x.sacks)-1] // The pointer stays usable even if a later append moves x.sacks.
}

// codeSacks codes the members' SACK blocks: the first block of every member, then the second, and so on. In each
// round the right edges precede the left edges.
func (x *codec) codeSacks(g *Group) error {
	for k := range maxBlocks {
		x.sacked = x.sacked[:0]
		for i := range g.Members {
			mb := &g.Members[i]
			if mb.layout.blocks <= k {
				continue
			}
			if mb.sack == nil { // This happens only in the decoder.
				mb.sack = x.holdSack(mb.layout.blocks)
			}
			x.sacked = append(x.sacked, uint32(i))
		}
		if len(x.sacked) == 0 {
			return nil
		}

		member := func(i int) *Member { return &g.Members[x.sacked[i]] }
		which := min(k, 1)
		x.codeSelectors(len(x.sacked), selectedField{
			column: &x.models.sackRight[which], explicit: &x.models.rightOther, other: rightOther,
			field:   func(i int) *uint32 { return &member(i).sack.blocks[k].right },
			predict: func(i, selector int) (uint32, bool) { return x.predictRight(member(i), k, selector) },
			base:    func(i int) uint32 { return x.baseRight(member(i), k) },
		})

		x.codeSelectors(len(x.sacked), selectedField{
			column: &x.models.sackLeft[which], explicit: &x.models.leftOther, other: leftOther,
			field:   func(i int) *uint32 { return &member(i).sack.blocks[k].left },
			predict: func(i, selector int) (uint32, bool) { return x.predictLeft(member(i), k, selector) },
			base:    func(i int) uint32 { return member(i).sack.blocks[k].right },
		})
	}
	return nil
}

// These selectors say where the edges of a SACK block come from. A right edge is usually the end of a recently
// received segment, the right edge of a block that the flow reported before, or, for duplicate data, the
// acknowledgement number.
const (
	rightEdge  = 0 // 0 to 3 select the end of a recently received segment, newest first.
	rightGuess = 4 // The edge of guessBlock's result. After the first block, this is rotated to selector 0.
	rightAck   = 5
	rightOther = 6 // The difference from baseRight follows.

	leftGuess = 0 // The edge of guessBlock's result, or leftEdge if there is none.
	leftEdge  = 1 // The start of the received segment that ends at the block's right edge.
	leftEnd   = 2 // 2 to 5 select the end of a recently received segment, newest first.
	leftOther = 6 // The difference from the block's right edge follows.
)

// guessBlock returns the block of the flow's previous segment that the k-th block probably repeats or extends.
// Receivers repeat their blocks, newest first. The guess is therefore the first old block that ends above the
// acknowledgement number and is not inside one of this segment's earlier blocks.
func guessBlock(mb *Member, k int) (block, bool) {
	if mb.context.rare == nil {
		return block{}, false
	}

	last := &mb.context.rare.sack
	for _, b := range last.blocks[:last.n] {
		if int32(b.right-mb.ack) > 0 && !mb.sack.contains(b, k) {
			return b, true
		}
	}
	return block{}, false
}

func (s *state) predictRight(mb *Member, k, selector int) (uint32, bool) {
	if k > 0 && selector <= rightGuess { // A later block usually repeats an old one, so the guess comes first.
		selector = (selector + rightGuess) % (rightGuess + 1)
	}

	if selector == rightAck {
		return mb.ack, true
	}
	if selector == rightGuess {
		b, ok := guessBlock(mb, k)
		return b.right, ok
	}

	edges := s.edges(mb.context)
	if selector-rightEdge < len(edges) {
		return edges[selector-rightEdge].end, true
	}
	return 0, false
}

// baseRight returns the value relative to which a right edge is coded if no selector matches.
func (s *state) baseRight(mb *Member, k int) uint32 {
	if b, ok := guessBlock(mb, k); ok {
		return b.right
	}
	if edges := s.edges(mb.context); len(edges) > 0 {
		return edges[0].end
	}
	return mb.ack
}

func (s *state) predictLeft(mb *Member, k, selector int) (uint32, bool) {
	if selector == leftGuess {
		if b, ok := guessBlock(mb, k); ok {
			return b.left, true
		}
		selector = leftEdge
	}

	edges := s.edges(mb.context)
	if selector == leftEdge {
		for _, e := range edges {
			if e.end == mb.sack.blocks[k].right {
				return e.begin, true
			}
		}
		return 0, false
	}

	if selector-leftEnd < len(edges) {
		return edges[selector-leftEnd].end, true
	}
	return 0, false
}
