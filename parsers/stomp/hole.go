package stomp

import (
	"bytes"

	"sheaf/parsers"
)

// An extent is the position of a field in a frame.
type span struct{ off, len int }

func (s span) of(b []byte) []byte { return b[s.off : s.off+s.len] }

// addConstant marks a per-flow identifier that is expected to repeat.
func (f *front) addConstant(b []byte, s span, counter uint8) {
	switch {
	case f.span == nil:
	case parsers.IsDecimal(s.of(b)):
		f.span.AddHole(s.off, s.len, parsers.HoleDecimal, counter, 0)
	case s.len > 0 && s.len <= parsers.MaxHoleText:
		f.span.AddHole(s.off, s.len, parsers.HoleText, counter, 0)
	}
}

// addCounted marks a per-flow identifier as a constant prefix and, if it ends in digits, a number that counts up.
func (f *front) addCounted(b []byte, s span, counter uint8) {
	if f.span == nil {
		return
	}
	v := s.of(b)
	at := len(v)
	for at > 0 && len(v)-at < parsers.MaxHoleDigits && v[at-1]-'0' <= 9 {
		at--
	}
	for at < len(v)-1 && v[at] == '0' {
		at++ // leading zeros belong to the text
	}
	if at > parsers.MaxHoleText {
		return // The prefix is too long for a text field, and probably differs every time.
	}
	if at > 0 {
		f.span.AddHole(s.off, at, parsers.HoleText, counter, 0)
	}
	if at < len(v) {
		f.span.AddHole(s.off+at, len(v)-at, parsers.HoleDecimal, counter, 1)
	}
}

// headerLine records a destination or content-length header, and marks identifiers as per-flow fields. v is the
// header's value.
func (f *front) header(b, name []byte, v span) fault {
	switch string(name) {
	case "destination":
		if f.event.len == 0 {
			f.event = v
		}
	case "content-length":
		if f.length >= 0 {
			return ok // If a header is repeated, the first one applies.
		}
		for v.len > 0 && b[v.off] == ' ' { // STOMP 1.0 clients may pad the value.
			v.off++
			v.len--
		}
		n, good := parsers.Decimal(v.of(b))
		if !good || n > maxBody {
			return faultLength
		}
		f.length = n
	case "subscription":
		if f.name == MESSAGE || f.name == ACK || f.name == NACK {
			f.addConstant(b, v, counterSubscription)
		}
	case "id":
		switch f.name {
		case SUBSCRIBE, UNSUBSCRIBE:
			f.addConstant(b, v, counterSubscription)
		case ACK, NACK: // 1.2
			f.addCounted(b, v, counterAck)
		}
	case "message-id":
		switch f.name {
		case MESSAGE:
			if bytes.Contains(v.of(b), []byte("@@")) {
				f.addCounted(b, v, counterMessage)
			}
		case ACK, NACK: // 1.0, 1.1
			f.addCounted(b, v, counterAck)
		}
	case "ack":
		if f.name == MESSAGE {
			f.addCounted(b, v, counterAck)
		}
	case "receipt", "receipt-id":
		f.addCounted(b, v, counterReceipt)
	}
	return ok
}
