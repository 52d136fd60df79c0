package hold

import (
	"net/netip"

	"sheaf/engine/split/retained"
	"sheaf/engine/split/stream"
	"sheaf/parsers"
	"sheaf/parsers/ip"
)

const (
	// maxUnrecognised is how many bytes of an unknown protocol a RetainedFinder scans before it gives up.
	maxUnrecognised = 4 << 10
	// maxSharedSpans is the longest list of spans that a RetainedList keeps between calls.
	maxSharedSpans = 128
)

// A Retained is a retained MQTT message among some bytes.
type Retained struct {
	Topic retained.Topic
	// Start is the message's offset, which is negative if it has begun earlier. End is that of the end of its part
	// among these bytes.
	Start, End int
}

// A RetainedList holds the result of the latest scan. The connections of a link share one, so that idle ones need no
// memory for it. The zero value is empty.
type RetainedList struct {
	Messages []Retained
	spans    []parsers.Span
}

// set fills the list from the spans that a client has sent to a broker.
func (l *RetainedList) set(spans []parsers.Span, broker netip.Addr) {
	l.Messages = l.Messages[:0]
	at := 0
	for i := range spans {
		span := &spans[i]
		if topic, ok := retained.TopicOf(span, broker); ok {
			l.Messages = append(l.Messages, Retained{Topic: topic, Start: at - span.At, End: at + span.Len})
		}
		at += span.Len
	}
}

// ListRetained makes each call of [Flow.Delivery] fill the list. The flow must be a client's.
func (f *Flow) ListRetained(l *RetainedList) { f.retained = l }

// A RetainedFinder finds the retained messages among the bytes that arrive for a broker. It stops scanning a connection
// that does not speak MQTT. The zero value is ready, and must not be copied once in use.
type RetainedFinder struct {
	scanner      scanner
	unrecognised int
}

// Find fills the list from the next bytes of a stream that the peer has opened. The bytes are borrowed for the call.
func (f *RetainedFinder) Find(l *RetainedList, p *Policy, key stream.Key, b []byte) {
	if f.unrecognised >= maxUnrecognised {
		l.Messages = l.Messages[:0]
		return
	}

	flow := parsers.FlowKey{Proto: ip.TCP, SrcPort: key.Remote.Port(), DstPort: key.Local.Port()}
	l.spans = f.scanner.scan(p.registry, &flow, b, l.spans[:0])
	l.set(l.spans, key.Local.Addr())
	clear(l.spans)
	if cap(l.spans) > maxSharedSpans {
		l.spans = nil
	}

	switch protocol := f.scanner.stream.Protocol(); {
	case protocol == parsers.Opaque:
		f.unrecognised += len(b)
	case !isMQTT(p.registry.Name(protocol)):
		*f = RetainedFinder{unrecognised: maxUnrecognised}
	}
}
