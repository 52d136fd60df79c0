package amqp

import "sheaf/parsers"

// state is a Scanner's position in the flow between two calls of Scan.
type state uint8

const (
	boundary state = iota // The next byte starts a frame.
	inHeader              // The frame's header is incomplete, and is being buffered.
	inFrame               // The frame's header has been parsed, and more of it follows.
	lost                  // The position is unknown, so the scanner must resynchronise.
)

// A Scanner finds AMQP messages in one flow. It implements parsers.Scanner. It buffers at most maxHeader bytes of
// a header that is split across segments, and the topics of the current payload.
type Scanner struct {
	protocol   parsers.ProtocolID
	state      state
	rescanning bool // true during Rescan, which must not overwrite the buffers of Scan
	open       bool // the last span's message continues, so the next bytes extend that span

	// These fields describe the current frame.
	follows bool // the frame continues the message that is tracked in content
	kind    byte
	channel uint16
	size    int32 // bytes of the whole frame; valid in state inFrame
	seen    int32 // bytes of the frame seen so far

	// These fields describe the message that the current frame belongs to.
	name     Name
	key      uint64
	at       int64 // bytes of the message seen so far
	bodySize int64 // the body size that the current content header announces

	content content
	carry   []byte // owned: the bytes seen so far, while the header is incomplete
	topics  *topicBuffers
}

// A content tracks a message whose content header or body frames are still to come.
type content struct {
	active  bool
	header  bool // true if the content header is next, false if a body frame is
	name    Name
	channel uint16
	key     uint64
	at      int64 // bytes of the message seen so far
	rest    int64 // bytes of content still to come
}

// topicBuffers stores the topics that the spans of the last Scan and Rescan borrow. All fields are owned.
type topicBuffers struct {
	scan, rescan []byte
	last         []byte // the newest topic; nil at the start of a payload
}

// NewScanner returns a scanner at a frame boundary.
func NewScanner(id parsers.ProtocolID) *Scanner { return &Scanner{protocol: id} }

// Held returns the bytes that the scanner's buffers occupy.
func (s *Scanner) Held() int {
	if t := s.topics; t != nil {
		return cap(s.carry) + cap(t.scan) + cap(t.rescan)
	}
	return cap(s.carry)
}

// Lost implements parsers.Scanner.
func (s *Scanner) Lost() {
	s.state = lost
	s.content.active = false
}

// Rescan implements parsers.Scanner.
func (s *Scanner) Rescan(dst []parsers.Span, payload []byte) []parsers.Span {
	c := *s
	c.rescanning = true
	c.Lost()
	if s.topics != nil {
		s.topics.rescan = s.topics.rescan[:0]
		s.topics.last = nil
	}
	dst = c.scan(dst, payload)
	s.topics = c.topics
	return dst
}

// Scan implements parsers.Scanner.
func (s *Scanner) Scan(dst []parsers.Span, payload []byte) []parsers.Span {
	if s.topics != nil {
		s.topics.scan = s.topics.scan[:0]
		s.topics.last = nil
	}
	return s.scan(dst, payload)
}

func (s *Scanner) scan(dst []parsers.Span, p []byte) []parsers.Span {
	budget := resyncBudget
	s.open = false
	for all := len(p); len(p) > 0; {
		var n int
		switch s.state {
		case boundary:
			dst, n = s.first(dst, p)
		case inHeader:
			dst, n = s.resume(dst, p)
		case inFrame:
			n = min(len(p), int(s.size-s.seen))
			if s.ends(p, n) {
				dst = s.take(dst, n, nil, nil)
			} else {
				s.Lost()
				n = 0
			}
		case lost:
			n = resync(p, len(p) == all, &budget)
			if n > 0 {
				dst = append(dst, parsers.OpaqueSpan(n))
				s.open = false
			}
			if n < len(p) {
				s.state = boundary
			}
		}
		p = p[n:]
	}
	return dst
}

// ends reports false if the next n bytes complete the frame with a wrong end octet.
func (s *Scanner) ends(p []byte, n int) bool {
	return s.seen+int32(n) < s.size || s.kind == typePreamble || p[n-1] == frameEnd
}

// first scans a frame from its first byte, and returns the number of bytes consumed. If p does not start with a
// valid frame, it consumes nothing and the state becomes lost.
func (s *Scanner) first(dst []parsers.Span, p []byte) ([]parsers.Span, int) {
	var hdr header
	s.seen = 0
	switch parseHeader(p, &hdr) {
	case ok:
		if n := min(len(p), hdr.size); hdr.size > n || hdr.ends(p) {
			topic := s.enter(p, &hdr)
			return s.take(dst, n, &hdr, topic), n
		}
	case short:
		if !s.rescanning {
			s.carry = append(s.carry[:0], p...)
		}
		return s.cut(dst, p, p), len(p)
	}
	s.Lost()
	return dst, 0
}

// resume continues a frame whose header was incomplete at the end of the previous segment.
func (s *Scanner) resume(dst []parsers.Span, p []byte) ([]parsers.Span, int) {
	s.carry = append(s.carry, p[:min(len(p), maxHeader-len(s.carry))]...)
	var hdr header
	switch parseHeader(s.carry, &hdr) {
	case ok:
		topic := s.enter(s.carry, &hdr)
		if n := min(len(p), hdr.size-int(s.seen)); s.ends(p, n) {
			dst = s.take(dst, n, &hdr, topic)
			if !s.follows {
				dst[len(dst)-1].Front = parsers.FrontResumed
			}
			return dst, n
		}
	case short:
		return s.cut(dst, s.carry, p), len(p)
	}
	s.Lost()
	return dst, 0
}

// cut appends the span for p, which ends before its frame's header is complete. b holds all bytes of the frame so
// far, including p.
func (s *Scanner) cut(dst []parsers.Span, b, p []byte) []parsers.Span {
	var hdr header
	parseHeader(b, &hdr) // The partial result may already have the name.
	s.state = inHeader
	s.kind = b[0]
	if s.seen == 0 {
		c := &s.content
		s.follows = c.active && (s.kind == typeHeader) == c.header && (s.kind == typeBody) == !c.header
		if s.follows {
			s.name = c.name
			s.key = c.key
			s.at = c.at
		} else {
			s.at = 0
			s.open = false
		}
	}
	if !s.follows {
		s.name = [...]Name{
			typeMethod:    Method,
			typeHeader:    ContentHeader,
			typeBody:      ContentBody,
			typeHeartbeat: Heartbeat,
			typePreamble:  ProtocolHeader,
		}[s.kind]
		if hdr.name != 0 {
			s.name = hdr.name
		}
		s.key = parsers.MessageKey(s.protocol, uint8(s.name), nil, 0)
	}
	dst = s.span(dst, len(p), nil)
	if !s.follows {
		dst[len(dst)-1].Front = parsers.FrontCut
	}
	s.seen += int32(len(p))
	s.at += int64(len(p))
	return dst
}

// enter starts the frame with header hdr and returns its topic. b holds the frame's bytes so far.
func (s *Scanner) enter(b []byte, hdr *header) (topic []byte) {
	s.state = inFrame
	s.kind = hdr.kind
	s.channel = hdr.channel
	s.size = int32(hdr.size)
	s.bodySize = hdr.content
	c := &s.content
	s.follows = false
	if c.active && c.channel == hdr.channel {
		switch {
		case hdr.kind == typeMethod: // A new method on this channel aborts the pending content.
			c.active = false
		case hdr.kind == typeHeader && c.header, hdr.kind == typeBody && !c.header:
			s.follows = true
			s.name = c.name
			s.key = c.key
			s.at = c.at + int64(s.seen)
			return nil
		}
	}
	s.open = false
	s.name = hdr.name
	s.at = int64(s.seen)
	if hdr.name.HasContent() {
		topic = s.topic(hdr.exchange.of(b), hdr.key.of(b))
	}
	s.key = parsers.MessageKey(s.protocol, uint8(hdr.name), topic, len(topic))
	return topic
}

// topic returns "exchange/key" in a buffer that the scanner owns.
func (s *Scanner) topic(exchange, key []byte) []byte {
	t := s.topics
	if t == nil {
		t = new(topicBuffers)
		s.topics = t
	}
	n := len(exchange)
	if e := t.last; len(e) == n+1+len(key) && string(e[:n]) == string(exchange) && string(e[n+1:]) == string(key) {
		return e // Messages in one payload usually have the same topic.
	}
	buf := &t.scan
	if s.rescanning {
		buf = &t.rescan // A separate buffer keeps the topic valid during the next Scan.
	}
	from := len(*buf)
	*buf = append(append(append(*buf, exchange...), '/'), key...)
	t.last = (*buf)[from:len(*buf):len(*buf)]
	return t.last
}

// take appends a span for the next n bytes of the frame, or extends the last span. hdr is the frame's header if
// these bytes completed it, and otherwise nil.
func (s *Scanner) take(dst []parsers.Span, n int, hdr *header, topic []byte) []parsers.Span {
	dst = s.span(dst, n, topic)
	sp := &dst[len(dst)-1]
	base := sp.Len - n
	if at := max(frameHeaderLen-int(s.seen), 0); s.kind == typeBody &&
		at < n && sp.Body == sp.Len && s.size > frameOverhead {
		sp.Body = base + at
	}
	if hdr != nil && hdr.channel != 0 {
		from := int(s.seen)
		to := from + n
		hole := func(off, n int, kind parsers.HoleKind, counter, step uint8) {
			if off >= from && off+n <= to {
				sp.AddHole(base+off-from, n, kind, counter, step)
			}
		}
		hole(1, 2, parsers.HoleBig, counterChannel, 0)
		if c := hdr.consumer; c.len > 0 && c.len <= parsers.MaxHoleText {
			// The frame size depends on the tag's length, so it is a per-flow field too. Otherwise, copies of a
			// message for consumers with tags of different lengths would not match.
			hole(3, 4, parsers.HoleBig, counterConsumer, 0)
			hole(c.off, c.len, parsers.HoleText, counterConsumer, 0)
		}
		if hdr.delivery > 0 {
			counter := uint8(counterDelivery)
			if classes[hdr.name] == parsers.ClassAck {
				counter = counterAck
			}
			hole(hdr.delivery, 8, parsers.HoleBig, counter, 1)
		}
	}
	s.seen += int32(n)
	s.at += int64(n)
	s.open = true
	if s.seen == s.size {
		s.finish()
	}
	return dst
}

// span appends a span of n bytes, or extends the last span if it belongs to the same message.
func (s *Scanner) span(dst []parsers.Span, n int, topic []byte) []parsers.Span {
	if s.open {
		sp := &dst[len(dst)-1]
		if sp.Body == sp.Len {
			sp.Body += n
		}
		sp.Len += n
		return dst
	}
	dst = append(dst, parsers.Span{})
	sp := &dst[len(dst)-1] // Filled in place, because a Span is expensive to copy.
	sp.Len = n
	sp.At = int(s.at)
	sp.Protocol = s.protocol
	sp.Name = uint8(s.name)
	sp.Class = classes[s.name]
	sp.Event = topic
	sp.Key = s.key
	sp.Body = n
	return dst
}

// finish ends the current frame. It also ends the message, unless content frames are still to come.
func (s *Scanner) finish() {
	s.state = boundary
	c := &s.content
	switch s.kind {
	case typeMethod:
		s.open = s.name.HasContent()
		if s.open {
			c.active = true
			c.header = true
			c.name = s.name
			c.channel = s.channel
			c.key = s.key
			c.at = s.at
			c.rest = 0
		}
	case typeHeader:
		s.open = s.bodySize > 0
		c.active = s.open
		c.header = false
		c.name = s.name
		c.channel = s.channel
		c.key = s.key
		c.at = s.at
		c.rest = s.bodySize
	case typeBody:
		s.open = s.follows
		if s.open {
			c.at = s.at
			c.rest -= int64(s.size - frameOverhead)
			c.active = c.rest > 0
			s.open = c.active
		}
	default:
		s.open = false
	}
}
