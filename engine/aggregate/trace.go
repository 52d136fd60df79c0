package aggregate

import (
	"bytes"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/frametrace"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// A traceObserver is an Observer that also wants a record of each frame. The Merger adds to the record when it
// writes a frame, and the Expander when it reads one, so a record is complete only if both ends share it.
type traceObserver interface {
	Observer
	Trace() *frametrace.Frame
}

// trace makes both directions of a new Lane fill in the observer's record. The table may be nil.
func (l *Lane) trace(o traceObserver, table *seal.Table) {
	f := o.Trace()
	x := &l.Expander
	l.Merger.trace = &mergeTrace{frame: f, topics: map[*codec.Span]topicNames{}}
	x.trace = f
	x.decoder.Trace(f)

	x.decoder.OnArrival = func(a *codec.Arrival) {
		if a.Member == 0 && a.Group.Opened {
			g := &f.Groups[len(f.Groups)-1]
			for _, data := range table.Data() {
				end := len(a.Payload) - data.After
				g.Data = append(g.Data, frametrace.Extent{From: end - data.Len, To: end})
			}
		}
		o.Received(a, x.literalCost)
	}
}

// A mergeTrace fills in the Merger's part of a frame's record.
type mergeTrace struct {
	frame *frametrace.Frame
	// topics has the names of the pending spans. A codec.Span lacks the second name, which would cost every gateway
	// memory, and has no name if its start was guessed.
	topics map[*codec.Span]topicNames
}

// topicNames holds the Event and the OtherEvent of a parsers.Span.
type topicNames struct{ name, other string }

// group takes a new group, and the spans that it was made from.
func (t *mergeTrace) group(g *codec.Group, spans []parsers.Span) {
	for i := range spans {
		t.topics[&g.Spans[i]] = topicNames{string(spans[i].Event), string(spans[i].OtherEvent)}
	}
}

// advice records what the encoder knew about the spans of the groups that it has just encoded.
func (t *mergeTrace) advice(groups []codec.Group) {
	for i := range groups {
		spans := groups[i].Spans
		advice := make([]frametrace.Advice, len(spans))
		for k := range spans {
			s := &spans[k]
			advice[k] = frametrace.Advice{
				Protocol: uint8(s.Protocol), Name: s.Name, Topic: t.topics[s].name, Key: s.Key,
				Continued: s.At > 0, Encrypted: s.Encrypted, Header: min(s.Split, len(s.Body)),
				OtherTopic: t.topics[s].other,
				Identifies: s.Front.Identifies(s.At),
				HeaderBits: groups[i].Cost.Topics / float64(len(spans)),
			}
			if s.Hit < codec.NumHits {
				advice[k].Similar = s.Hit.String()
			}
		}
		t.frame.Advice = append(t.frame.Advice, advice)
	}
	clear(t.topics)
}

// traceSizes records how the bytes b of a decoded frame are divided.
func (x *Expander) traceSizes(b []byte, f wire.Frame) {
	t := x.trace
	t.Padding = len(b) - len(bytes.TrimLeft(b, "\x00"))
	t.Control = len(f.Control)
	t.Literals = len(f.Literals)
	t.LiteralCost = x.literalCost
	t.Framing = len(b) - t.Padding - t.Control - t.Literals
}
