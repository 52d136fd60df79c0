package relay

import "sheaf/netstack/internal/budget"

// A SocketStream makes a [Stream] of a [Socket]. WaitRead reads ahead into a chunk, which TryRead hands out.
type SocketStream struct {
	*Socket
	memory *budget.Budget

	// The reading goroutine owns these fields. unread is borrowed from chunk, which is nil while that is empty.
	chunk  *budget.Chunk
	unread []byte
	err    error
}

// NewSocketStream takes ownership of s.
func NewSocketStream(s *Socket, memory *budget.Budget) *SocketStream {
	return &SocketStream{Socket: s, memory: memory}
}

// TryRead implements [Stream].
func (s *SocketStream) TryRead(b []byte) (int, error) {
	switch {
	case s.err != nil:
		return 0, s.err
	case len(s.unread) == 0:
		return 0, ErrWouldBlock
	}
	n := copy(b, s.unread)
	s.unread = s.unread[n:]
	if len(s.unread) == 0 {
		s.releaseChunk()
	}
	return n, nil
}

// WaitRead implements [Stream].
func (s *SocketStream) WaitRead() error {
	if len(s.unread) > 0 || s.err != nil {
		return nil
	}
	s.releaseChunk()
	var n int
	s.chunk, n, s.err = s.Receive(s.memory)
	if s.err == nil {
		s.unread = s.chunk.Bytes[:n]
	}
	return nil
}

// Unacknowledged returns how many of the bytes that Send has taken the other side has not acknowledged.
func (s *SocketStream) Unacknowledged() int { return s.backlog().Bytes }

// Close implements [Stream].
func (s *SocketStream) Close() {
	s.releaseChunk()
	s.Socket.Close()
}

func (s *SocketStream) releaseChunk() {
	if s.chunk != nil {
		s.memory.Put(s.chunk)
	}
	s.chunk = nil
	s.unread = nil
}
