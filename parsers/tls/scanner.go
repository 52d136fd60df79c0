package tls

import "sheaf/parsers"

// state is a Scanner's position in the flow between two calls of Scan.
type state uint8

const (
	boundary   state = iota // The next byte starts a record.
	inHeader                // inside a record header
	inFragment              // inside a record's fragment
	lost                    // The position is unknown, so the scanner must resynchronise.
)

// usualMinor is the second byte of the version that TLS 1.2 and 1.3 write.
const usualMinor = 3

// A Scanner finds TLS records in one flow. It implements parsers.Scanner, and buffers only a record header that is
// split across segments.
type Scanner struct {
	protocol  parsers.ProtocolID
	state     state
	encrypted bool // a ChangeCipherSpec was seen, so all later records are encrypted
	minor     byte // the minor version of the last record

	// These fields describe the current record.
	name   Name
	have   uint8
	header [headerSize]byte // buffers a split header; the first have bytes are valid
	at     int              // bytes of the record seen so far
	rest   int              // bytes of its fragment still to come
}

// NewScanner returns a scanner at a record boundary.
func NewScanner(id parsers.ProtocolID) *Scanner { return &Scanner{protocol: id, minor: usualMinor} }

// Lost implements parsers.Scanner.
func (s *Scanner) Lost() { s.state = lost }

// Rescan implements parsers.Scanner.
func (s *Scanner) Rescan(dst []parsers.Span, payload []byte) []parsers.Span {
	c := *s
	c.state = lost
	return c.Scan(dst, payload)
}

// Scan implements parsers.Scanner.
func (s *Scanner) Scan(dst []parsers.Span, p []byte) []parsers.Span {
	for len(p) > 0 {
		var n int
		switch s.state {
		case boundary:
			s.encrypted = s.encrypted || s.name == ChangeCipherSpec // s.name is still that of the previous record.
			s.at = 0
			s.have = 0
			dst, n = s.begin(dst, p)
		case inHeader:
			dst, n = s.begin(dst, p)
		case inFragment:
			n = s.advance(p)
			dst = s.span(dst, n)
		case lost:
			n = resync(p, s.minor)
			if n > 0 {
				dst = append(dst, parsers.OpaqueSpan(n))
			}
			if n < len(p) {
				s.state = boundary
			}
		}
		p = p[n:]
	}
	return dst
}

// begin starts a record, or continues a split header. If the bytes are not a valid record, it consumes nothing and
// the state becomes lost.
func (s *Scanner) begin(dst []parsers.Span, p []byte) ([]parsers.Span, int) {
	took := copy(s.header[s.have:], p)
	h, bad := parseHeader(s.header[:int(s.have)+took])
	s.name = h.name
	switch bad {
	case ok:
		s.state = inFragment
		s.minor = h.minor
		s.rest = h.size
		n := took + s.advance(p[took:])
		return s.span(dst, n), n
	case short:
		s.state = inHeader
		s.have += uint8(took)
		return s.span(dst, took), took
	}
	s.state = lost
	s.name = 0
	return dst, 0
}

// advance consumes the bytes of p that belong to the current fragment, and returns their number.
func (s *Scanner) advance(p []byte) (n int) {
	n = min(s.rest, len(p))
	s.rest -= n
	if s.rest == 0 {
		s.state = boundary
	}
	return n
}

// span appends the span of the next n bytes of the record.
func (s *Scanner) span(dst []parsers.Span, n int) []parsers.Span {
	dst = append(dst, parsers.Span{})
	sp := &dst[len(dst)-1] // Filled in place, because a Span is expensive to copy.
	sp.Len = n
	sp.At = s.at
	sp.Protocol = s.protocol
	sp.Name = uint8(s.name)
	sp.Class = s.name.class()
	sp.Key = parsers.MessageKey(s.protocol, uint8(s.name), nil, 0)
	sp.Body = min(max(headerSize-s.at, 0), n)
	sp.Encrypted = s.name == ApplicationData || s.encrypted
	s.at += n
	return dst
}
