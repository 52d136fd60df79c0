package status

import (
	"cmp"
	"slices"
)

// MessageKind identifies a message type of a protocol.
type MessageKind struct{ Protocol, Message string }

// Event counts the messages of one kind on one topic.
type Event struct {
	Protocol string `json:"protocol"`
	// Encrypted is true if the protocol hides its content.
	Encrypted bool   `json:"encrypted,omitempty"`
	Message   string `json:"message"`
	// Event is the topic. It is empty for messages that have none.
	Event string `json:"event"`
	// Rest marks the row that sums all unlisted topics of this kind.
	Rest     bool    `json:"rest,omitempty"`
	Messages uint64  `json:"messages"`
	BytesIn  uint64  `json:"bytes_in"`
	BytesOut float64 `json:"bytes_out"`
	// LinkPackets is the topic's share of the packets that carried its frames. BytesLink is BytesOut
	// plus the overhead of those packets.
	LinkPackets float64 `json:"link_packets"`
	BytesLink   float64 `json:"bytes_link"`
	// IsLowerBound is set once the lane has dropped the counters of any topic. A part of this topic's traffic may then
	// be in the row that Rest marks.
	IsLowerBound bool `json:"lower_bound,omitempty"`
}

// Add adds the counts of o to e.
func (e *Event) Add(o *Event) {
	e.Messages += o.Messages
	e.BytesIn += o.BytesIn
	e.BytesOut += o.BytesOut
	e.LinkPackets += o.LinkPackets
	e.BytesLink += o.BytesLink
	e.IsLowerBound = e.IsLowerBound || o.IsLowerBound
}

// MaxEvents is how many topics a [Lane] lists for each sort order.
const MaxEvents = 100

// weights are the orders in which users can sort topics.
var weights = [...]func(*Event) float64{
	func(e *Event) float64 { return float64(e.BytesIn) },
	func(e *Event) float64 { return e.BytesOut },
	func(e *Event) float64 { return float64(e.BytesIn) - e.BytesOut },
	func(e *Event) float64 { return float64(e.Messages) },
	func(e *Event) float64 { return e.LinkPackets },
}

// ranked reports for each topic whether it is among the first MaxEvents in any sort order.
func ranked(events []Event) []bool {
	var named []int
	for i := range events {
		if events[i].Event != "" {
			named = append(named, i)
		}
	}
	if len(named) <= MaxEvents {
		return slices.Repeat([]bool{true}, len(events))
	}
	is := make([]bool, len(events))
	for _, weight := range weights {
		slices.SortFunc(named, func(i, j int) int {
			return cmp.Or(cmp.Compare(weight(&events[j]), weight(&events[i])), i-j)
		})
		for _, i := range named[:min(len(named), MaxEvents)] {
			is[i] = true
		}
	}
	return is
}

// TopEvents returns the highest-ranking topics, most bytes first, and sums the others into one row
// per message kind. It reorders its argument.
func TopEvents(events []Event) []Event {
	slices.SortFunc(events, func(a, b Event) int {
		return cmp.Or(
			cmp.Compare(b.BytesIn, a.BytesIn),
			cmp.Compare(a.Event, b.Event),
			cmp.Compare(a.Message, b.Message),
		)
	})
	var out []Event
	rest := make(map[MessageKind]int) // The values index out.
	listed := ranked(events)
	for i, e := range events {
		switch {
		case e.Rest:
		case e.Event == "": // There is at most one such row per kind.
			out = append(out, e)
			continue
		case listed[i]:
			out = append(out, e)
			continue
		}
		kind := MessageKind{e.Protocol, e.Message}
		at, ok := rest[kind]
		if !ok {
			at = len(out)
			rest[kind] = at
			out = append(out, Event{Protocol: e.Protocol, Encrypted: e.Encrypted, Message: e.Message, Rest: true})
		}
		out[at].Add(&e)
	}
	return out
}
