package bridge

import (
	"bufio"
	"io"
)

// A side is a stream of MQTT packets in both directions. A failed write does not end the relay, because the stream's
// reader must still get the packets that arrived before the failure. One of them may be a DISCONNECT with the cause.
type side struct {
	stream io.ReadWriter
	r      *bufio.Reader
	// feeds is the side that gets the packets which are read here. It is flushed before each read that may wait.
	feeds *side
	// mu keeps the packets of several goroutines from interleaving. Only the goroutine that reads the feeding
	// side leaves packets unflushed in w.
	mu streamLock
	w  *bufio.Writer
}

func newSide(stream io.ReadWriter) *side {
	s := &side{stream: stream, mu: newStreamLock(), w: bufio.NewWriter(stream)}
	s.r = bufio.NewReader(s)
	return s
}

// Read fills the buffer of r, after it has flushed the side that s feeds. It skips the flush if that side is locked,
// because the lock's holder either flushes, or is this goroutine in the middle of a packet.
func (s *side) Read(b []byte) (int, error) {
	if s.feeds != nil && s.feeds.mu.TryLock() {
		_ = s.feeds.w.Flush()
		s.feeds.mu.Unlock()
	}
	return s.stream.Read(b)
}

// send writes a packet, and flushes it together with all buffered ones. It reports whether the write has succeeded.
func (s *side) send(packet []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, _ = s.w.Write(packet) // Flush returns the error too.
	return s.w.Flush() == nil
}

// pass writes a packet to the side that s feeds, without flushing it. The packet consists of start and the next unread
// bytes of s. pass returns only errors from reading those bytes.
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
