package tls

import (
	"encoding/binary"
	"iter"
)

// A Header is the bytes of a record's header, which need not be valid.
type Header [HeadLen]byte

// Name returns the record's content type.
func (h Header) Name() Name { return Name(h[0]) }

// FragmentLen returns the number of bytes that follow the header in the record.
func (h Header) FragmentLen() int { return int(binary.BigEndian.Uint16(h[3:])) }

// A HeaderScanner finds the record headers in one direction of a connection, however its bytes are split. Unlike a
// [Scanner], it rejects no header and never resynchronises. The zero value is at the start of a record.
type HeaderScanner struct {
	header Header
	// filled counts the bytes of header that have arrived. left counts the bytes of the current record's fragment that
	// have not.
	filled, left int
}

// Scan yields each header that ends in b, after the offset in b at which its fragment begins. b is borrowed for the
// loop. After a loop that has ended early, the scanner is at the start of that fragment.
func (s *HeaderScanner) Scan(b []byte) iter.Seq2[int, Header] {
	return func(yield func(int, Header) bool) {
		at := 0
		for len(b)-at > s.left {
			at += s.left
			s.left = 0

			n := copy(s.header[s.filled:], b[at:])
			at += n
			s.filled += n
			if s.filled < HeadLen {
				return
			}

			s.filled = 0
			s.left = s.header.FragmentLen()
			if !yield(at, s.header) {
				return
			}
		}
		s.left -= len(b) - at
	}
}

// Skip passes over n bytes that are missing. If they reach into a header, the scanner assumes that one record ends
// with them, and Skip returns the size of that record with its header. Otherwise it returns 0.
func (s *HeaderScanner) Skip(n int) (size int) {
	if n <= s.left {
		s.left -= n
		return 0
	}
	size = s.filled + n - s.left
	*s = HeaderScanner{}
	return size
}
