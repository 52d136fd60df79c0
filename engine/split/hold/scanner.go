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
}

// scan is [parsers.Stream.ScanInner].
func (s *scanner) scan(reg *parsers.Registry, key *parsers.FlowKey, b []byte, dst []parsers.Span) []parsers.Span {
	if n := min(s.skip, len(b)); n > 0 {
		s.skip -= n
		b = b[n:]
		dst = append(dst, parsers.Span{Len: n, At: 1, Body: n, Protocol: s.stream.Protocol()})
	}
	return s.stream.ScanInner(reg, key, b, dst)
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
