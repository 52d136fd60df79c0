package tlsproxy

import (
	"encoding/binary"
	"sync"

	"sheaf/internal/base/recordcipher"
)

// These sizes are in bytes.
const (
	// recordHeaderSize is the length of a record's header, which ends in that of its body (RFC 8446 section 5.1).
	recordHeaderSize = recordcipher.HeadLen
	// readAhead is how much may be read at the start of a record. One read then usually gets a small message.
	readAhead = 1 << 10

	smallBuffer = 2 * readAhead
	largeBuffer = recordHeaderSize + recordcipher.MaxFragment
)

// There are two sizes of buffers, so that a connection that stalls on small records holds little memory.
var (
	smallBuffers = sync.Pool{New: func() any { return new(make([]byte, 0, smallBuffer)) }}
	largeBuffers = sync.Pool{New: func() any { return new(make([]byte, 0, largeBuffer)) }}
)

// takeBuffer returns an empty buffer, which has room for size bytes unless that exceeds every valid record.
func takeBuffer(size int) *[]byte {
	if size <= smallBuffer {
		return smallBuffers.Get().(*[]byte)
	}
	return largeBuffers.Get().(*[]byte)
}

// returnBuffer takes back a result of takeBuffer, or nil.
func returnBuffer(b *[]byte) {
	switch {
	case b == nil:
	case cap(*b) == smallBuffer:
		smallBuffers.Put(b)
	default:
		largeBuffers.Put(b)
	}
}

// recordSize returns the size of the record that b begins with, or that of a header while b has less.
func recordSize(b []byte) int {
	if len(b) < recordHeaderSize {
		return recordHeaderSize
	}
	return recordHeaderSize + int(binary.BigEndian.Uint16(b[recordHeaderSize-2:]))
}

// A recordBuffer has the bytes that have been read from the start of the current record on. It holds no memory while
// it is empty. The zero value is ready for a connection's first byte.
type recordBuffer struct {
	bytes  []byte // bytes is borrowed from pooled.
	pooled *[]byte
}

// record returns the current record, or nil while that is incomplete. It is borrowed until drop.
func (r *recordBuffer) record() []byte {
	if size := recordSize(r.bytes); size <= len(r.bytes) {
		return r.bytes[:size]
	}
	return nil
}

// clip returns the part of b that the next read may fill. The current record must be incomplete.
func (r *recordBuffer) clip(b []byte) []byte {
	if len(r.bytes) == 0 {
		return b[:min(len(b), readAhead)]
	}
	return b[:min(len(b), recordSize(r.bytes)-len(r.bytes))]
}

// add copies the bytes of a read.
func (r *recordBuffer) add(b []byte) {
	if size := len(r.bytes) + len(b); size > cap(r.bytes) {
		pooled := takeBuffer(max(size, recordSize(r.bytes)))
		r.bytes = append(*pooled, r.bytes...)
		returnBuffer(r.pooled)
		r.pooled = pooled
	}
	r.bytes = append(r.bytes, b...)
}

// drop removes the current record, which must be complete.
func (r *recordBuffer) drop() {
	r.bytes = r.bytes[recordSize(r.bytes):]
	if len(r.bytes) == 0 {
		returnBuffer(r.pooled)
		*r = recordBuffer{}
	}
}
