//go:build !slim

package netstack

import (
	"errors"
	"io"
	"sync/atomic"

	"sheaf/internal/base/carryover"
	"sheaf/netstack/internal/relay"
)

// A watchedStream notices if the other side breaks the connection before it has sent anything.
type watchedStream struct {
	Stream
	// decided is set by the first bytes, error or Reset. If that was an error, refused is set too.
	decided, refused atomic.Bool
}

func (s *watchedStream) TryRead(b []byte) (int, error) {
	n, err := s.Stream.TryRead(b)
	if n > 0 || err == io.EOF {
		s.decided.Store(true)
	}
	return n, s.note(err)
}

func (s *watchedStream) WaitRead() error     { return s.note(s.Stream.WaitRead()) }
func (s *watchedStream) Send(b []byte) error { return s.note(s.Stream.Send(b)) }
func (s *watchedStream) CloseWrite() error   { return s.note(s.Stream.CloseWrite()) }

func (s *watchedStream) Flush() { relay.Flush(s.Stream) }

func (s *watchedStream) Parts() []carryover.Part { return carryover.PartsOf(s.Stream) }

func (s *watchedStream) Reset() {
	s.decided.Store(true)
	s.Stream.Reset()
}

func (s *watchedStream) note(err error) error {
	if err != nil && !errors.Is(err, relay.ErrWouldBlock) && !s.decided.Swap(true) {
		s.refused.Store(true)
	}
	return err
}
