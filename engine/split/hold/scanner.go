package hold

import (
	"sheaf/internal/base/carryover"
	"sheaf/parsers"
)

// A scanner finds the messages in one direction of a connection, and can continue after a restart. The zero value is
// ready, and must not be copied once in use.
type scanner struct {
	stream parsers.Stream
	skip   int // skip counts the bytes that are left of a message which the previous process has begun.
	// length counts the bytes of the newest message so far. It is 0 after bytes of no known protocol.
	length int
	// shortest is the length of the shortest message that the last scan has shown to be complete, or 0 without one.
	shortest int
}

// scan is [parsers.Stream.ScanInner].
func (s *scanner) scan(reg *parsers.Registry, key *parsers.FlowKey, b []byte, dst []parsers.Span) []parsers.Span {
	had := len(dst)
	if n := min(s.skip, len(b)); n > 0 {
		s.skip -= n
		b = b[n:]
		dst = append(dst, parsers.Span{Len: n, At: 1, Body: n, Protocol: s.stream.Protocol()})
	}
	dst = s.stream.ScanInner(reg, key, b, dst)
	s.measure(dst[had:])
	return dst
}

// measure updates length and shortest. A message is known to be complete once the next one begins.
func (s *scanner) measure(spans []parsers.Span) {
	s.shortest = 0
	for i := range spans {
		span := &spans[i]
		if span.At == 0 && s.length > 0 && (s.shortest == 0 || s.length < s.shortest) {
			s.shortest = s.length
		}

		s.length = span.At + span.Len
		if span.Protocol == parsers.Opaque {
			s.length = 0
		}
	}
}

func (s *scanner) save(reg *parsers.Registry) carryover.Bookmark {
	b := s.stream.Bookmark(reg)
	b.Skip += s.skip
	return carryover.Bookmark(b)
}

// restore undoes save. A damaged bookmark only makes the scanner lose its place.
func (s *scanner) restore(reg *parsers.Registry, saved carryover.Bookmark) {
	s.stream.Resume(reg, parsers.Bookmark(saved))
	s.skip = max(saved.Skip, 0)
}
