package tlsproxy

import (
	"errors"

	"sheaf/internal/base/carryover"
	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
)

// A serverStart corrects or drops an INFO line at the start of a server's bytes.
type serverStart struct {
	clientTLS  bool
	drop       bool   // The client has received its INFO line before its handshake.
	isExamined bool   // The line has been corrected or dropped, if there was one.
	unread     []byte // unread has been received from the server but not yet returned.
	err        error  // err follows unread.
}

// needsMore reports whether the start cannot be examined yet. It waits for the rest of a line only after the whole
// prefix, so that it cannot hold up another protocol's short reply.
func (s *serverStart) needsMore() bool {
	return s.err == nil && (len(s.unread) == 0 || (len(s.unread) >= len(infoPrefix) && isPartialInfo(s.unread)))
}

// examine corrects or drops the INFO line, if the stream starts with one.
func (s *serverStart) examine() {
	s.isExamined = true
	switch info, rest := cutInfo(s.unread); {
	case info == nil:
	case s.drop:
		s.unread = rest
	default:
		s.unread = append(info.line(s.clientTLS), rest...)
	}
}

// take moves bytes of the start to b, and returns their number.
func (s *serverStart) take(b []byte) int {
	n := copy(b, s.unread)
	s.unread = s.unread[n:]
	return n
}

// save has nothing to do after the examination, because a relay at rest has taken all bytes.
func (s *serverStart) save(to carryover.Slot) error {
	if !s.isExamined {
		to.Own.Info = &carryover.Info{Start: s.unread, ClientHasTLS: s.clientTLS, IsDropped: s.drop}
	}
	return nil
}

// An infoEnd is the server's end of a connection. It corrects or drops an INFO line at the start
// of the stream, and passes everything else unchanged.
type infoEnd struct {
	relay.End
	serverStart
}

func (e *infoEnd) Receive(memory *budget.Budget) (*budget.Chunk, int, error) {
	if !e.isExamined {
		e.readStart(memory)
		e.examine()
	}
	if len(e.unread) > 0 {
		c := memory.Chunk()
		return c, e.take(c.Bytes), nil
	}
	e.unread = nil
	if e.err != nil {
		return nil, 0, e.err
	}
	return e.End.Receive(memory)
}

// readStart receives the server's first bytes.
func (e *infoEnd) readStart(memory *budget.Budget) {
	for e.needsMore() {
		c, n, err := e.End.Receive(memory)
		if err != nil {
			e.err = err
			return
		}
		e.unread = append(e.unread, c.Bytes[:n]...)
		memory.Put(c)
	}
}

// Parts implements [carryover.Saver].
func (e *infoEnd) Parts() []carryover.Part {
	return carryover.PartsOf(e.End, carryover.SaveFunc(e.save))
}

// ResumeInfo returns the bytes of a server that had not sent its first line when the gateway restarted, with the INFO
// line of NATS corrected. The result owns the stream.
func ResumeInfo(server relay.Stream, saved *carryover.Info) relay.Stream {
	return &infoStream{server, serverStart{clientTLS: saved.ClientHasTLS, drop: saved.IsDropped, unread: saved.Start}}
}

// An infoStream is like an [infoEnd] for a stream.
type infoStream struct {
	relay.Stream
	serverStart
}

func (s *infoStream) TryRead(b []byte) (int, error) {
	for !s.isExamined && s.needsMore() {
		n, err := s.Stream.TryRead(b)
		if errors.Is(err, relay.ErrWouldBlock) {
			return 0, err
		}
		s.unread = append(s.unread, b[:n]...)
		s.err = err
	}
	if !s.isExamined {
		s.examine()
	}

	if len(s.unread) > 0 {
		return s.take(b), nil
	}
	s.unread = nil
	if s.err != nil {
		return 0, s.err
	}
	return s.Stream.TryRead(b)
}

func (s *infoStream) Flush() { relay.Flush(s.Stream) }

// Parts implements [carryover.Saver].
func (s *infoStream) Parts() []carryover.Part {
	return carryover.PartsOf(s.Stream, carryover.SaveFunc(s.save))
}
