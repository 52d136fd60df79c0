package budget

import "sync"

const (
	// ChunkSize is how many bytes a relay copies at a time.
	ChunkSize = 32 << 10
	// smallChunkSize applies while memory is tight. It fits two TCP segments, even as a TLS record.
	smallChunkSize = 2816
)

// A Chunk is a pooled copy buffer. A connection holds one only while it has bytes to copy.
type Chunk struct{ Bytes []byte }

var (
	chunks      = sync.Pool{New: func() any { return &Chunk{make([]byte, ChunkSize)} }}
	smallChunks = sync.Pool{New: func() any { return &Chunk{make([]byte, smallChunkSize)} }}
)

// Chunk returns a chunk, which the caller owns until it calls Put. Small chunks are not charged,
// because ConnectionCost includes them.
func (b *Budget) Chunk() *Chunk {
	if b.Tight() {
		return smallChunks.Get().(*Chunk)
	}
	b.Charge(ChunkSize)
	return chunks.Get().(*Chunk)
}

// Put returns a chunk to its pool.
func (b *Budget) Put(c *Chunk) {
	if len(c.Bytes) == smallChunkSize {
		smallChunks.Put(c)
		return
	}
	b.Charge(-ChunkSize)
	chunks.Put(c)
}
