package tlsproxy

import "encoding/binary"

const (
	// recordHeaderSize is the length of a record's header, which ends in that of its content (RFC 8446 section 5.1).
	recordHeaderSize = 5
	// readAhead is how much may be read at the start of a record. One read then usually gets a small message.
	readAhead = 1 << 10
)

// A ReadLimit keeps crypto/tls from reading far beyond the record that it needs. That package would otherwise grow its
// input buffer to about three of the largest records, and keep it until the connection ends. The zero value is ready
// for a connection's first byte.
type ReadLimit struct {
	header      [recordHeaderSize]byte
	headerBytes int // headerBytes is the length of an incomplete header.
	remaining   int // remaining is what is left of the current record's content.
}

// Clip returns the part of b that the next read may fill. It is empty only if b is.
func (l *ReadLimit) Clip(b []byte) []byte {
	limit := readAhead
	if l.remaining > 0 {
		limit = l.remaining
	} else if l.headerBytes > 0 {
		limit = recordHeaderSize - l.headerBytes
	}
	return b[:min(len(b), limit)]
}

// Advance follows the bytes that have been read, which are borrowed until it returns.
func (l *ReadLimit) Advance(b []byte) {
	for len(b) > 0 {
		content := min(l.remaining, len(b))
		l.remaining -= content
		n := copy(l.header[l.headerBytes:], b[content:])
		l.headerBytes += n
		b = b[content+n:]
		if l.headerBytes == recordHeaderSize {
			l.headerBytes = 0
			l.remaining = int(binary.BigEndian.Uint16(l.header[recordHeaderSize-2:]))
		}
	}
}
