package stomp

import (
	"bytes"

	"sheaf/parsers"
)

// An extent is the position of a field in a frame.
type extent struct{ off, len int }

func (s extent) of(b []byte) []byte { return b[s.off : s.off+s.len] }

// addConstant marks a per-flow identifier that is expected to repeat.
func (hdr *header) addConstant(b []byte, s extent, counter uint8) {
	switch {
	case hdr.span == nil:
	case parsers.IsDecimal(s.of(b)):
		hdr.span.AddHole(s.off, s.len, parsers.HoleDecimal, counter, 0)
	case s.len > 0 && s.len <= parsers.MaxHoleText:
		hdr.span.AddHole(s.off, s.len, parsers.HoleText, counter, 0)
	}
}

// addCounted marks a per-flow identifier as a constant prefix and, if it ends in digits, a number that counts up.
func (hdr *header) addCounted(b []byte, s extent, counter uint8) {
	if hdr.span == nil {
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
		hdr.span.AddHole(s.off, at, parsers.HoleText, counter, 0)
	}
	if at < len(v) {
		hdr.span.AddHole(s.off+at, len(v)-at, parsers.HoleDecimal, counter, 1)
	}
}

// headerLine records a destination or content-length header, and marks identifiers as per-flow fields. v is the
// header's value.
func (hdr *header) headerLine(b, name []byte, v extent) fault {
	switch string(name) {
	case "destination":
		if hdr.topic.len == 0 {
			hdr.topic = v
		}
	case "content-length":
		if hdr.length >= 0 {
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
		hdr.length = n
	case "subscription":
		if hdr.name == MESSAGE || hdr.name == ACK || hdr.name == NACK {
			hdr.addConstant(b, v, counterSubscription)
		}
	case "id":
		switch hdr.name {
		case SUBSCRIBE, UNSUBSCRIBE:
			hdr.addConstant(b, v, counterSubscription)
		case ACK, NACK: // 1.2
			hdr.addCounted(b, v, counterAck)
		}
	case "message-id":
		switch hdr.name {
		case MESSAGE:
			if bytes.Contains(v.of(b), []byte("@@")) {
				hdr.addCounted(b, v, counterMessage)
			}
		case ACK, NACK: // 1.0, 1.1
			hdr.addCounted(b, v, counterAck)
		}
	case "ack":
		if hdr.name == MESSAGE {
			hdr.addCounted(b, v, counterAck)
		}
	case "receipt", "receipt-id":
		hdr.addCounted(b, v, counterReceipt)
	}
	return ok
}
