package lane

import (
	"strconv"
	"unicode/utf8"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// status describes the lane, given the totals of what it has sent.
func (l *Lane) status(sent *aggregate.Stats) status.Lane {
	s := counterStatus(l.Class, sent)
	s.Epochs, s.Ends = l.epochs.Load(), l.health.history()
	s.P50, s.P99 = min(l.waits.percentile(50), sent.Longest), min(l.waits.percentile(99), sent.Longest)
	s.Dropped, s.DroppedBytes = l.Queue.Drops()
	if err := l.health.lastError(); err != nil {
		s.Ended = err.Error()
	}
	if err := l.Fault(l.Clock()); err != nil {
		s.Fault = err.Error()
	} else {
		s.Up = true
	}
	s.Messages = map[status.MessageKind]uint64{}
	for key, e := range sent.Messages {
		s.Messages[l.messageKind(key)] += e.Messages
	}
	s.Events = l.events(sent.Messages)
	return s
}

// events returns the highest-ranking topics.
func (l *Lane) events(all map[aggregate.EventKey]*aggregate.EventStats) (list []status.Event) {
	for key, e := range all {
		kind := l.messageKind(key)
		list = append(list, status.Event{
			Protocol: kind.Protocol, Encrypted: l.Codec.Registry.Encrypted(key.Protocol), Message: kind.Message, Event: eventText(key.Event), Rest: key.Rest,
			Messages: e.Messages, BytesIn: e.BytesIn, BytesOut: e.BytesOut, LinkPackets: e.LinkPackets,
		})
	}
	return status.TopEvents(list)
}

func (l *Lane) messageKind(key aggregate.EventKey) status.MessageKind {
	return status.MessageKind{Protocol: l.Codec.Registry.Name(key.Protocol), Message: l.Codec.Registry.MessageName(key.Protocol, key.Name)}
}

// counterStatus converts the encoder's counters, apart from those of messages.
func counterStatus(class tunnel.Class, sent *aggregate.Stats) status.Lane {
	s := status.Lane{
		Class: class.String(), Packets: sent.Packets, Waited: sent.Waited, Longest: sent.Longest,
		Verbatim: sent.Verbatim, Contexts: sent.Contexts, Evicted: sent.Evicted, TLS: tlsStatus(&sent.TLS),
		Flushes: map[string]uint64{}, Hits: map[string]uint64{}, Where: map[string]status.WhereTotal{},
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
