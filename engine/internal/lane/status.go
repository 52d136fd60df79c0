package lane

import (
	"strconv"
	"unicode/utf8"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/internal/status"
)

// status describes the lane, given the totals of what it has sent.
func (l *Lane) status(sent *aggregate.Stats) status.Lane {
	s := status.Lane{
		Class: l.Class.String(), Epochs: l.epochs.Load(),
		Packets: sent.Packets, Waited: sent.Waited, Longest: sent.Longest,
		P50: min(l.waits.percentile(50), sent.Longest), P99: min(l.waits.percentile(99), sent.Longest), Ends: l.health.history(),
		Verbatim: sent.Verbatim, Contexts: sent.Contexts, Evicted: sent.Evicted,
		Messages: map[status.MessageKind]uint64{},
		Flushes:  map[string]uint64{}, Hits: map[string]uint64{}, Where: map[string]status.WhereTotal{},
	}
	s.Dropped, s.DroppedBytes = l.Queue.Drops()
	if err := l.health.lastError(); err != nil {
		s.Ended = err.Error()
	}
	if err := l.Fault(l.Clock()); err != nil {
		s.Fault = err.Error()
	} else {
		s.Up = true
	}
	for _, r := range aggregate.Reasons() {
		s.Flushes[r.String()] = sent.Flush(r)
	}
	for h := range aggregate.NumHits {
		s.Hits[h.String()] = sent.Hits[h]
	}
	for p := range aggregate.NumParts {
		s.Where[p.String()] = status.WhereTotal{BytesIn: sent.In[p], BytesOut: sent.Out[p]}
	}
	for k, e := range sent.Messages {
		s.Events = append(s.Events, status.Event{
			Protocol: l.Codec.Registry.Name(k.Protocol), Encrypted: l.Codec.Registry.Encrypted(k.Protocol), Message: l.Codec.Registry.MessageName(k.Protocol, k.Name), Event: eventText(k.Event), Rest: k.Rest,
			Messages: e.Messages, BytesIn: e.BytesIn, BytesOut: e.BytesOut,
		})
	}
	for _, e := range s.Events {
		s.Messages[status.MessageKind{Protocol: e.Protocol, Message: e.Message}] += e.Messages
	}
	s.Events = status.TopEvents(s.Events)
	s.TLS = tlsStatus(&sent.TLS)
	return s
}

// tlsStatus converts the TLS counters of a lane.
func tlsStatus(s *seal.Stats) status.TLS {
	out := status.TLS{
		Connections: s.Connections, Records: s.Records, Bytes: s.Bytes,
		Carried: make(map[string]uint64), Suites: s.SuiteNames(),
	}
	for why := range seal.NumCarried {
		out.Carried[why.String()] = s.Carried[why]
	}
	return out
}

// eventText returns a topic as text, quoted if it is not valid UTF-8.
func eventText(event string) string {
	if utf8.ValidString(event) {
		return event
	}
	return strconv.Quote(event)
}
