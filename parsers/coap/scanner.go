package coap

import "sheaf/parsers"

// A Scanner finds the CoAP messages of one flow, one per datagram. It implements parsers.Scanner. Its only state
// is the path of the last datagram.
type Scanner struct {
	protocol parsers.ProtocolID

	// scan and rescan hold the last path that Scan and Rescan joined from several options. They are owned, and
	// have at most parsers.MaxKeyEvent bytes each.
	scan, rescan []byte
}

// NewScanner returns a scanner for one flow.
func NewScanner(id parsers.ProtocolID) *Scanner { return &Scanner{protocol: id} }

// Lost implements parsers.Scanner. It does nothing, because datagrams are independent.
func (s *Scanner) Lost() {}

// Rescan implements parsers.Scanner.
func (s *Scanner) Rescan(dst []parsers.Span, datagram []byte) []parsers.Span {
	return s.span(dst, datagram, &s.rescan)
}

// Scan implements parsers.Scanner.
func (s *Scanner) Scan(dst []parsers.Span, datagram []byte) []parsers.Span {
	return s.span(dst, datagram, &s.scan)
}

func (s *Scanner) span(dst []parsers.Span, b []byte, buf *[]byte) []parsers.Span {
	if len(b) == 0 {
		return dst
	}
	var hdr header
	if parseHeader(b, &hdr) != ok {
		return append(dst, parsers.OpaqueSpan(len(b)))
	}
	topic, n := s.topic(b, &hdr, buf)
	dst = append(dst, parsers.Span{})
	sp := &dst[len(dst)-1] // Filled in place, because a Span is expensive to copy.
	sp.Len = len(b)
	sp.Protocol = s.protocol
	sp.Name = uint8(hdr.name)
	sp.Class = hdr.name.class()
	if hdr.name == Notification {
		// Observers have different tokens but get the same content, so the key omits the token.
		sp.Key = parsers.MessageKey(s.protocol, sp.Name, nil, 0)
	} else {
		sp.Key = parsers.MessageKey(s.protocol, sp.Name, topic, n)
	}
	if n > 0 && len(topic) == n {
		sp.Event = topic
	}
	sp.Body = hdr.body
	id := uint8(counterID)
	if hdr.kind >= Acknowledgement {
		id = counterAck
	}
	sp.AddHole(2, 2, parsers.HoleBig, id, 1)
	if hdr.token.len > 0 {
		sp.AddHole(hdr.token.off, hdr.token.len, parsers.HoleText, counterToken, 0)
	}
	if o := hdr.observe; o.len > 0 && o.len <= 3 && !hdr.request() {
		sp.AddHole(o.off, o.len, parsers.HoleBig, counterObserve, 1)
	}
	return dst
}

// topic returns a message's path or notification token, and its full length. A joined path is truncated to
// parsers.MaxKeyEvent bytes.
func (s *Scanner) topic(b []byte, hdr *header, buf *[]byte) (topic []byte, n int) {
	switch {
	case hdr.name == Notification:
		return hdr.token.of(b), hdr.token.len
	case hdr.paths == 0 || !hdr.request():
		return nil, 0
	case hdr.paths == 1:
		return hdr.path.of(b), hdr.pathLen
	}
	topic = appendSome((*buf)[:0], hdr.path.of(b))
	o := options{at: hdr.path.off + hdr.path.len, number: optionURIPath}
	for len(topic) < parsers.MaxKeyEvent && o.next(b) && o.number == optionURIPath {
		topic = appendSome(append(topic, '/'), o.value.of(b))
	}
	*buf = topic
	return topic, hdr.pathLen
}

// appendSome appends p to dst, up to a total of parsers.MaxKeyEvent bytes.
func appendSome(dst, p []byte) []byte {
	return append(dst, p[:min(len(p), parsers.MaxKeyEvent-len(dst))]...)
}

// Held returns the bytes that the scanner's buffers occupy.
func (s *Scanner) Held() int { return cap(s.scan) + cap(s.rescan) }
