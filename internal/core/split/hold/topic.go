package hold

import (
	"bytes"
	"encoding/binary"

	"sheaf/parsers"
)

// A matcher reports whether a filter selects a topic as one protocol's scanner reports it.
type matcher func(f *Filter, topic []byte) bool

// MatchIn reports whether the filter selects a topic of the protocol with the given name, as it would for urgent.
func (f *Filter) MatchIn(protocol string, topic []byte) bool { return matcherOf(protocol)(f, topic) }

func matcherOf(protocol string) matcher {
	if match, ok := matchers[protocol]; ok {
		return match
	}
	return (*Filter).Match
}

// matchers lists the protocols whose topics or wildcards differ from those of [Filter.Match].
var matchers = map[string]matcher{
	"amqp":   matchPath,
	"amqp10": matchAddress,
	"stomp":  matchDestination,
	"redis":  matchPattern,
	"zmtp":   matchPrefix,
}

// matchPath also tries what follows each slash. The name that publishers choose comes after an exchange in AMQP's
// "amq.topic/alarm.fire", and after a broker's own prefix in STOMP's "/topic/alarm.fire". An exchange without a routing
// key stands for itself.
func matchPath(f *Filter, topic []byte) bool {
	if name, hasNoKey := bytes.CutSuffix(topic, []byte("/")); hasNoKey && f.Match(name) {
		return true
	}
	for more := true; more; _, topic, more = bytes.Cut(topic, []byte("/")) {
		if f.Match(topic) {
			return true
		}
	}
	return false
}

// matchPattern also reads the filter as Redis's PSUBSCRIBE would.
func matchPattern(f *Filter, topic []byte) bool { return f.Match(topic) || matchGlob(f.text, topic) }

// matchPrefix also reads the filter as a subscription of ZeroMQ, which selects the topics that begin with it.
func matchPrefix(f *Filter, topic []byte) bool {
	return f.Match(topic) || (len(topic) >= len(f.text) && string(topic[:len(f.text)]) == f.text)
}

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
