package stomp

import (
	"bytes"

	"sheaf/parsers"
)

// A Scanner finds STOMP frames in one flow. It buffers at most maxHeader bytes of headers that are split across
// segments.
type Scanner = parsers.Cutter[framer, *framer]

// NewScanner returns a scanner at a frame boundary.
func NewScanner(id parsers.ProtocolID) *Scanner {
	return parsers.NewCutter[framer](id, maxHeader, resyncBudget)
}

// A framer implements parsers.Framer for STOMP. It always leaves the end of a frame to Rest, because the span also
// includes any line endings after the NUL.
type framer struct {
	parsers.ByValue
	size int // the frame's size including its NUL, or 0 if it has no content-length
	body int // offset of the body
}

// Front implements parsers.Framer.
func (fr *framer) Front(b []byte, whole *parsers.Span) parsers.Outcome {
	if n := lineEnds(b); n > 0 {
		whole.Name = uint8(HeartBeat)
		whole.Class = classes[HeartBeat]
		whole.Key = parsers.MessageKey(whole.Protocol, whole.Name, nil, 0)
		whole.Len = n
		whole.Body = n
		return parsers.Complete
	}
	hdr := header{span: whole}
	bad := parseHeader(b, &hdr)
	whole.Name = uint8(hdr.name)
	whole.Class = classes[hdr.name]
	switch bad {
	case ok:
	case short:
		return parsers.NeedMore
	default:
		return parsers.Invalid
	}
	fr.size = hdr.size()
	fr.body = hdr.body
	whole.Body = hdr.body
	topic := hdr.topic.of(b)
	whole.Key = parsers.MessageKey(whole.Protocol, whole.Name, topic, len(topic))
	if len(topic) > 0 {
		whole.Event = topic
	}
	return parsers.Complete
}

// Rest implements parsers.Framer.
func (fr *framer) Rest(p []byte, at int, _ *parsers.Span) (n int, v parsers.Outcome) {
	n = fr.size - at
	if fr.size == 0 {
		from := min(max(fr.body-at, 0), len(p))
		n = from + bytes.IndexByte(p[from:], 0) + 1
		if n == from {
			return len(p), parsers.NeedMore
		}
	}
	switch {
	case n > len(p):
		return len(p), parsers.NeedMore
	case p[n-1] != 0:
		return 0, parsers.Invalid
	}
	return n + lineEnds(p[n:]), parsers.Complete
}

// Resync implements parsers.Framer.
func (fr *framer) Resync(p []byte, begin bool, budget int) (n, left int) {
	n = resync(p, begin, &budget)
	return n, budget
}

// lineEnds returns the number of CR and LF bytes at the start of p.
func lineEnds(p []byte) (n int) {
	for n < len(p) && (p[n] == '\n' || p[n] == '\r') {
		n++
	}
	return n
}
