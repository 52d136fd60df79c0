package hold

import (
	"bytes"
	"encoding/binary"

	"sheaf/parsers"
)

// mayBeUrgent reports whether the message that span identifies is on an urgent topic, or may be so. Its bytes are b.
func (p *Policy) mayBeUrgent(span *parsers.Span, b []byte) bool {
	if len(p.settings.Urgent) == 0 {
		return false
	}
	if !p.hasKnownTopic(span, b) {
		return true
	}
	match := p.matchers[span.Protocol]
	for i := range p.settings.Urgent {
		f := &p.settings.Urgent[i]
		if match(f, span.Event) || (len(span.OtherEvent) > 0 && match(f, span.OtherEvent)) {
			return true
		}
	}
	return false
}

// hasKnownTopic reports whether Span.Event is the whole name of a message's only topic. A scanner gives no topic for an
// alias that it does not remember, may cut off a long one, and has placeholders for others.
func (p *Policy) hasKnownTopic(span *parsers.Span, b []byte) bool {
	switch topic := span.Event; {
	case len(topic) == 0, len(topic) >= parsers.MaxKeyEvent:
		return false
	case span.Protocol == p.amqp10:
		return topic[0] != '#' && !bytes.HasPrefix(span.OtherEvent, []byte("#")) // These stand for unknown addresses.
	case span.Protocol == p.kafka:
		return namesOneTopic(span, b)
	}
	return true
}

// namesOneTopic reports whether Kafka's Produce request has a single topic, and its name instead of an ID.
// The span's body begins after the first topic, which follows the number of topics and its own length.
func namesOneTopic(span *parsers.Span, b []byte) bool {
	const (
		versionAt           = 6
		firstCompactVersion = 9
		firstIDVersion      = 13
	)
	if span.At > 0 { // The request's start is gone.
		return false
	}
	version := binary.BigEndian.Uint16(b[versionAt:])
	before := b[:span.Body-len(span.Event)]
	var buf [8]byte
	switch {
	case version >= firstIDVersion:
		return false
	case version >= firstCompactVersion: // Both numbers are varints, and are one too high.
		return bytes.HasSuffix(before, binary.AppendUvarint(append(buf[:0], 2), uint64(len(span.Event)+1)))
	}
	return bytes.HasSuffix(before, binary.BigEndian.AppendUint16(append(buf[:0], 0, 0, 0, 1), uint16(len(span.Event))))
}
