package link

import (
	"encoding/binary"
	"errors"
	"fmt"
)

const (
	// lengthSize is the size in bytes of the big-endian length that precedes each frame. QEMU writes it in
	// net/stream_data.c and reads it in net/net.c.
	lengthSize = 4

	// maxLength is the largest length prefix that a working hypervisor sends. It equals QEMU's frame buffer size,
	// NET_BUFSIZE in include/net/net.h. QEMU itself closes the connection on a larger one.
	maxLength = 4096 + 65536

	// splitterSize is the size of a port's read buffer, which holds two frames of maximum size. A larger buffer is
	// no faster (BenchmarkStream).
	splitterSize = 2 * (lengthSize + MaxFrame)

	// getFeatures is the first request of a vhost-user front end, read as a length.
	getFeatures = 1 << 24
)

var errLength = errors.New("invalid frame length")

// A splitter extracts length-prefixed frames from a byte stream that arrives in arbitrary pieces.
//
//	buf   | consumed |  frame, frame, partial frame  | free |
//	                 start                           end
type splitter struct {
	buf        []byte
	start, end int
	skip       int    // remaining bytes of a frame that is being discarded
	invalid    uint64 // the number of frames discarded as too short or too long
}

func newSplitter() *splitter { return &splitter{buf: make([]byte, splitterSize)} }

// reset discards the buffered bytes in preparation for a new stream. It keeps the invalid count.
func (s *splitter) reset() {
	s.start = 0
	s.end = 0
	s.skip = 0
}

// room compacts the buffer and returns its free space for the next read. The result is never empty once next has
// returned nil.
func (s *splitter) room() []byte {
	if s.start > 0 {
		s.end = copy(s.buf, s.buf[s.start:s.end])
		s.start = 0
	}
	return s.buf[s.end:]
}

// filled records that n bytes were read into the slice that room returned.
func (s *splitter) filled(n int) { s.end += n }

// next returns the next complete frame, or nil if there is none. The frame is valid until room is called. An error
// means that framing is lost and the stream is unusable.
func (s *splitter) next() ([]byte, error) {
	for {
		if s.skip > 0 {
			n := min(s.skip, s.end-s.start)
			s.start += n
			s.skip -= n
		}
		rest := s.buf[s.start:s.end]
		if len(rest) < lengthSize {
			return nil, nil
		}
		length := binary.BigEndian.Uint32(rest)
		switch {
		case length == getFeatures:
			return nil, fmt.Errorf("%w: the hypervisor speaks vhost-user, but this is a stream port", errLength)
		case length == 0 || length > maxLength:
			return nil, fmt.Errorf("length %d: %w", length, errLength)
		case length < MinFrame || length > MaxFrame:
			s.invalid++
			s.start += lengthSize
			s.skip = int(length)
		case len(rest) < lengthSize+int(length):
			return nil, nil
		default:
			s.start += lengthSize + int(length)
			return rest[lengthSize : lengthSize+length], nil
		}
	}
}
