package aggregate

import (
	"fmt"
	"slices"

	"github.com/klauspost/compress/zstd"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/model"
	"sheaf/engine/wire"
)

// A compressor compresses the literals of frames.
type compressor struct {
	level int // of zstd; below 0 for none
	pool  *Pool
	buf   []byte
	// residue is set if the history has already removed the repeats from the literals.
	residue bool
}

// worthwhile is how many bytes of literals are tried: fewer are not made shorter, as
// the header of a zstd frame alone takes some. 16 change no capture of testdata, 256 cost
// 0.04 % more.
const worthwhile = 64

// compress returns the literals of some groups as they are sent, borrowed until the next
// call. A zstd frame ends where the domain changes, so that none refers to another's bytes.
func (c *compressor) compress(literals []byte, groups []codec.Group) ([]byte, wire.Coding) {
	if c.level < 0 || len(literals) < worthwhile || c.residue && incompressible(literals) {
		return literals, 0
	}
	encoder, home := c.pool.encoder(c.level, c.residue)
	c.buf = c.buf[:0]
	from, to, domain := 0, 0, codec.Domain(0)
	for i := range groups {
		g := &groups[i]
		if g.Cost.Literals == 0 {
			continue
		}
		if g.Domain != domain && to > from {
			c.buf, from = encoder.EncodeAll(literals[from:to], c.buf), to
		}
		to, domain = to+g.Cost.Literals, g.Domain
	}
	c.buf = encoder.EncodeAll(literals[from:], c.buf)
	home.put(c.pool, encoder)
	if len(c.buf) >= len(literals) {
		return literals, 0
	}
	return c.buf, wire.Coding(c.level)
}

// incompressible reports whether evenly spaced samples of the literals all look random.
func incompressible(literals []byte) bool {
	const maxSamples, sampleLen, minPart = 8, 128, 1 << 10
	parts := min(1+len(literals)/minPart, maxSamples)
	for part := range slices.Chunk(literals, len(literals)/parts+1) {
		if !model.Noise(part[max(len(part)-sampleLen, 0):]) {
			return false
		}
	}
	return true
}

// A decompressor does the reverse.
type decompressor struct {
	zstd *zstd.Decoder
	buf  []byte
}

// literalsRoom is for the longest literals and a block more, in bytes. It is taken at once:
// the zstd decoder would copy all that it has for each of thousands of tiny frames.
const literalsRoom = wire.MaxFrame + 160<<10

// decompress returns the literals of a frame, borrowed until the next call. The error
// matches codec.ErrFrame.
func (d *decompressor) decompress(f wire.Frame) ([]byte, error) {
	if f.Coding == 0 || len(f.Literals) == 0 {
		return f.Literals, nil
	}
	var err error
	if d.zstd == nil {
		d.buf = make([]byte, 0, literalsRoom)
		d.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1),
			zstd.WithDecoderMaxMemory(wire.MaxFrame), zstd.WithDecoderMaxWindow(wire.MaxFrame))
		if err != nil {
			panic(err) // the options are constants
		}
	}
	if d.buf, err = d.zstd.DecodeAll(f.Literals, d.buf[:0]); err != nil {
		return nil, fmt.Errorf("%w: literals: %v", codec.ErrFrame, err)
	}
	return d.buf, nil
}
