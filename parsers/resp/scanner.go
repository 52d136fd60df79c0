package resp

import (
	"bytes"

	"sheaf/parsers"
)

// state is a Scanner's position in the flow between two calls of Scan.
type state uint8

const (
	boundary state = iota // The next byte starts a message.
	inHeader              // The message's header is incomplete, and is being buffered.
	inBody                // The message's header has been parsed, and more of it follows.
	lost                  // The position is unknown, so the scanner must resynchronise.
)

// A Scanner finds RESP messages in one flow. It implements parsers.Scanner. It remembers the flow's sender, and
// buffers at most maxHeader bytes of a header that is split across segments.
type Scanner struct {
	protocol   parsers.ProtocolID
	state      state
	side       side
	rescanning bool // true during Rescan, which must not overwrite carry

	// These fields describe the current message.
	name   Name
	at     int // bytes of the message seen so far
	body   int // offset of the body
	key    uint64
	hole   hole
	walker walker

	carry []byte // owned: the bytes seen so far, while the header is incomplete
	topic []byte // owned and never overwritten: the topic of the last split header
}

// NewScanner returns a scanner at a message boundary.
func NewScanner(id parsers.ProtocolID) *Scanner { return &Scanner{protocol: id} }

// Lost implements parsers.Scanner.
func (s *Scanner) Lost() { s.state = lost }

// Rescan implements parsers.Scanner.
func (s *Scanner) Rescan(dst []parsers.Span, payload []byte) []parsers.Span {
	c := *s
	c.state = lost
	c.rescanning = true
	return c.Scan(dst, payload)
}

// Scan implements parsers.Scanner.
func (s *Scanner) Scan(dst []parsers.Span, p []byte) []parsers.Span {
	budget := resyncBudget
	for all := len(p); len(p) > 0; {
		var n int
		switch s.state {
		case boundary:
			dst, n = s.first(dst, p)
		case inHeader, inBody:
			dst, n = s.resume(dst, p)
		case lost:
			n = resync(p, s.side, len(p) == all, &budget)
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

// first scans a message from its first byte, and returns the number of bytes consumed. If p does not start with a
// valid message, it consumes nothing and the state becomes lost.
func (s *Scanner) first(dst []parsers.Span, p []byte) ([]parsers.Span, int) {
	s.at = 0
	var hdr header
	bad := parseHeader(p, s.side, &hdr)
	if bad != ok && bad != short {
		s.state = lost
		return dst, 0
	}
	n, done, walkFault := s.walker.start(p, &hdr)
	if walkFault != ok {
		s.state = lost
		return dst, 0
	}
	var topic []byte
	if bad == ok {
		topic = s.enter(p, &hdr)
	} else {
		s.unnamed(p[0])
		if !s.rescanning {
			s.carry = append(s.carry[:0], p[:min(n, maxHeader)]...)
		}
	}
	return s.span(dst, n, done, topic), n
}

// resume continues a message that began in an earlier segment.
func (s *Scanner) resume(dst []parsers.Span, p []byte) ([]parsers.Span, int) {
	n, done, bad := s.walker.walk(p)
	if bad == ok && s.state == inHeader {
		s.carry = append(s.carry, p[:min(n, maxHeader-len(s.carry))]...)
		var hdr header
		bad = parseHeader(s.carry, s.side, &hdr)
		switch bad {
		case ok:
			// The topic is copied, because the next message in the segment can overwrite carry.
			if topic := s.enter(s.carry, &hdr); !bytes.Equal(topic, s.topic) {
				s.topic = bytes.Clone(topic)
			}
			dst = s.span(dst, n, done, s.topic)
			dst[len(dst)-1].Front = parsers.FrontResumed
			return dst, n
		case short:
			s.body = s.at + n // The body starts in a later span.
			bad = ok
		}
	}
	if bad != ok {
		s.state = lost
		return dst, 0
	}
	return s.span(dst, n, done, nil), n
}

// unnamed starts a message whose header is incomplete, with a provisional name from its first byte.
func (s *Scanner) unnamed(first byte) {
	s.state = inHeader
	s.name = replyName(first)
	s.key = parsers.MessageKey(s.protocol, uint8(s.name), nil, 0)
	s.body = 1 << 30 // The body starts in a later span.
	s.hole = hole{}
}

// enter starts the message with header hdr and returns its topic. b holds the message's bytes so far.
func (s *Scanner) enter(b []byte, hdr *header) []byte {
	s.state = inBody
	s.name = hdr.name
	s.side = hdr.side
	s.body = hdr.body
	s.hole = hdr.hole
	topic := b[hdr.topic:min(hdr.topic+hdr.topicLen, len(b))]
	s.key = parsers.MessageKey(s.protocol, uint8(hdr.name), topic, hdr.topicLen)
	if len(topic) < hdr.topicLen || len(topic) == 0 || len(topic) > parsers.MaxKeyEvent {
		return nil
	}
	return topic
}

// span appends a span for the next n bytes of the message. done is true if they end it.
func (s *Scanner) span(dst []parsers.Span, n int, done bool, topic []byte) []parsers.Span {
	dst = append(dst, parsers.Span{})
	sp := &dst[len(dst)-1] // Filled in place, because a Span is expensive to copy.
	sp.Len = n
	sp.At = s.at
	sp.Protocol = s.protocol
	sp.Name = uint8(s.name)
	sp.Class = classes[s.name]
	sp.Event = topic
	if s.state == inHeader && !done {
		sp.Front = parsers.FrontCut
	}
	sp.Key = s.key
	sp.Body = min(max(s.body-s.at, 0), n)
	if h := &s.hole; h.len > 0 {
		if off := h.off - s.at; off >= 0 && off+int(h.len) <= n {
			sp.AddHole(off, int(h.len), h.kind, h.counter, h.step)
		}
	}
	s.at += n
	if done {
		s.state = boundary
	}
	return dst
}

// Held returns the bytes that the scanner's buffers occupy.
func (s *Scanner) Held() int { return cap(s.carry) + cap(s.topic) }
