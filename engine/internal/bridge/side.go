package bridge

import (
	"bufio"
	"io"
	"sync"
)

// A side is a stream of packets in both directions. Writing to a failed stream reports nothing, because its reader
// must still get the packets before the failure, among which may be a DISCONNECT with the cause.
type side struct {
	stream io.ReadWriter
	r      *bufio.Reader
	// feeds is the side that gets the packets which are read here. It is flushed before each read that may wait.
	feeds *side
	// mu keeps the packets of several goroutines apart. Only the reader of the feeding side leaves any in w.
	mu sync.Mutex
	w  *bufio.Writer
}

func newSide(stream io.ReadWriter) *side {
	s := &side{stream: stream, w: bufio.NewWriter(stream)}
	s.r = bufio.NewReader(s)
	return s
}

// Read fills the buffer of r. If the lock is taken, its holder flushes, or is the caller in the middle of a packet.
func (s *side) Read(b []byte) (int, error) {
	if s.feeds != nil && s.feeds.mu.TryLock() {
		_ = s.feeds.w.Flush()
		s.feeds.mu.Unlock()
	}
	return s.stream.Read(b)
}

// send writes a packet, and everything before it. It reports whether the stream has taken the bytes.
func (s *side) send(packet []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, _ = s.w.Write(packet) // Flush returns the error too.
	return s.w.Flush() == nil
}

// pass gives a packet to the side that s feeds, where it may wait in the buffer. The packet consists of start and
// the next unread bytes of s. The error is that of reading them.
func (s *side) pass(start []byte, unread int) error {
	to := s.feeds
	to.mu.Lock()
	defer to.mu.Unlock()
	_, _ = to.w.Write(start)
	for unread > 0 {
		if s.r.Buffered() == 0 {
			_ = to.w.Flush()
		}
		part, err := s.r.Peek(min(unread, max(s.r.Buffered(), 1)))
		if err != nil {
			return err
		}
		_, _ = to.w.Write(part)
		unread -= len(part)
		_, _ = s.r.Discard(len(part)) // These bytes are in the buffer.
	}
	return nil
}
