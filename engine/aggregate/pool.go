package aggregate

import (
	"slices"

	"github.com/klauspost/compress/zstd"
)

// A Pool lends zstd coders to lanes. A coder takes megabytes but carries nothing from one frame
// to the next, so a gateway needs one for each CPU rather than for each lane. The zero value
// serves one goroutine.
type Pool struct {
	mu   Locker
	size int

	// Encoders are indexed by level. Those for residue also entropy-code blocks without matches.
	encoders, residueEncoders [zstd.SpeedBestCompression + 1]freeList[literalsEncoder]
	decoders                  freeList[*decompressor]
}

// These interfaces hide zstd's coders from the packages that can reach a Pool, each of which would compile the coders'
// generic code again.
type (
	literalsEncoder interface {
		EncodeAll(src, dst []byte) []byte
	}
	literalsDecoder interface {
		DecodeAll(src, dst []byte) ([]byte, error)
	}
)

// A Locker is a mutex. This package leaves concurrency to its caller.
type Locker interface {
	Lock()
	Unlock()
}

// NewPool returns a Pool for concurrent use, which keeps up to size idle coders of each kind.
func NewPool(mu Locker, size int) *Pool { return &Pool{mu: mu, size: size} }

// encoder lends an encoder, which the caller returns to home.
func (p *Pool) encoder(level int, residue bool) (e literalsEncoder, home *freeList[literalsEncoder]) {
	speed := min(zstd.EncoderLevelFromZstd(level), zstd.SpeedBestCompression) // A higher one would stall the lane.
	home = &p.encoders[speed]
	if residue {
		home = &p.residueEncoders[speed]
	}

	e = home.get(p)
	if e != nil {
		return e, home
	}

	options := []zstd.EOption{
		zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(speed), zstd.WithWindowSize(maxStore),
		zstd.WithLowerEncoderMem(true), zstd.WithEncoderCRC(false), zstd.WithSingleSegment(true),
	}
	if residue {
		options = append(options, zstd.WithAllLitEntropyCompression(true))
	}
	e, err := zstd.NewWriter(nil, options...)
	if err != nil {
		panic(err) // The options are constants.
	}
	return e, home
}

// held returns the bytes of the idle coders. No other goroutine may be using p.
func (p *Pool) held() Memory {
	m := Memory{Received: len(p.decoders) * (literalsRoom + zstdReaderBytes)}
	for i := range p.encoders {
		m.Sent += (len(p.encoders[i]) + len(p.residueEncoders[i])) * zstdWriterBytes
	}
	return m
}

// A freeList holds the idle coders of one kind. A sync.Pool would drop them between the frames
// of a quiet lane, and each frame would then allocate a new one.
type freeList[T any] []T

// get removes a coder from a list of p. It returns nil if there is none.
func (l *freeList[T]) get(p *Pool) (v T) {
	if p.mu != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
	}
	if n := len(*l); n > 0 {
		v = (*l)[n-1]
		*l = slices.Delete(*l, n-1, n)
	}
	return v
}

// put returns a coder to a list of p, or drops it if the list is full.
func (l *freeList[T]) put(p *Pool, v T) {
	if p.mu != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
	}
	if len(*l) < max(p.size, 1) {
		*l = append(*l, v)
	}
}
