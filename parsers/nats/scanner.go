package nats

import (
	"bytes"

	"sheaf/parsers"
)

// A Scanner finds NATS messages in one flow. It buffers at most maxHeader bytes of a control line that is split
// across segments.
type Scanner = parsers.Cutter[framer, *framer]

// NewScanner returns a scanner at a message boundary.
func NewScanner(id parsers.ProtocolID) *Scanner {
	return parsers.NewCutter[framer](id, maxHeader, resyncBudget)
}

// A framer implements parsers.Framer for NATS.
type framer struct {
	parsers.ByValue
	server, client bool // the flow's sender; both are false until it is known
	payload        bool // the current message has a payload, which must end with CR LF
}

// Front implements parsers.Framer.
func (fr *framer) Front(b []byte, whole *parsers.Span) parsers.Outcome {
	var hdr header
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
	whole.Len = hdr.size
	whole.Body = hdr.body
	fr.payload = hdr.size > hdr.line
	fr.server = fr.server || hdr.name == INFO || hdr.name == MSG || hdr.name == HMSG
	fr.client = fr.client || hdr.name == CONNECT || hdr.name == SUB || hdr.name == PUB || hdr.name == HPUB
	switch {
	case fr.server && hdr.name == PING:
		whole.Class = parsers.ClassHeartbeat
	case fr.client && hdr.name == PONG:
		whole.Class = parsers.ClassEcho
	}
	topic := hdr.fields(b, whole)
	keyTopic := topic
	if hdr.name == SUB {
		keyTopic = root(hdr.field(b, hdr.subject))
	}
	whole.Key = parsers.MessageKey(whole.Protocol, uint8(hdr.name), keyTopic, len(keyTopic))
	if len(topic) > 0 {
		whole.Event = topic
	}
	return parsers.Complete
}

// Rest implements parsers.Framer.
func (fr *framer) Rest(p []byte, at int, whole *parsers.Span) (n int, v parsers.Outcome) {
	n = whole.Len - at
	if whole.Len == 0 { // The message ends at the next line feed.
		n = bytes.IndexByte(p, '\n') + 1
		if n == 0 {
			return len(p), parsers.NeedMore
		}
	}
	switch {
	case n > len(p):
		return len(p), parsers.NeedMore
	case fr.payload && !ends(p[:n]):
		return 0, parsers.Invalid
	}
	return n, parsers.Complete
}

// Resync implements parsers.Framer.
func (fr *framer) Resync(p []byte, begin bool, budget int) (n, left int) {
	n = resync(p, begin, &budget)
	return n, budget
}

// ends reports whether p ends with CR LF, or is just the LF.
func ends(p []byte) bool {
	return p[len(p)-1] == '\n' && (len(p) < 2 || p[len(p)-2] == '\r')
}

// root returns the first token of a subject, or nothing if the subject has only one. Subscriptions with the same
// first token usually differ in only a token or two. Single-token subjects all differ, so they share one key.
func root(subject []byte) []byte { return subject[:max(bytes.IndexByte(subject, '.'), 0)] }
