package engine

import (
	"cmp"
	"slices"
)

// weights are what events may be asked for by.
var weights = [...]func(*EventStatus) float64{
	func(e *EventStatus) float64 { return float64(e.BytesIn) },
	func(e *EventStatus) float64 { return e.BytesOut },
	func(e *EventStatus) float64 { return float64(e.BytesIn) - e.BytesOut },
	func(e *EventStatus) float64 { return float64(e.Messages) },
}

// foremost tells of each event whether it is among the first maxStatusEvents by any of the weights.
func foremost(events []EventStatus) []bool {
	var named []int
	for i := range events {
		if events[i].Event != "" {
			named = append(named, i)
		}
	}
	is := make([]bool, len(events))
	for _, weight := range weights {
		slices.SortFunc(named, func(i, j int) int { return cmp.Or(cmp.Compare(weight(&events[j]), weight(&events[i])), i-j) })
		for _, i := range named[:min(len(named), maxStatusEvents)] {
			is[i] = true
		}
	}
	return is
}

// heaviest returns the foremost events, most bytes first, and for each kind one row of the rest
// where there are more.
func heaviest(events []EventStatus) []EventStatus {
	slices.SortFunc(events, func(a, b EventStatus) int {
		return cmp.Or(cmp.Compare(b.BytesIn, a.BytesIn), cmp.Compare(a.Event, b.Event), cmp.Compare(a.Message, b.Message))
	})
	var out []EventStatus
	rest := make(map[MessageKind]int) // where in out it is
	listed := foremost(events)
	for i, e := range events {
		switch {
		case e.Rest:
		case e.Event == "": // there are no more of these than kinds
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
			out = append(out, EventStatus{Protocol: e.Protocol, Encrypted: e.Encrypted, Message: e.Message, Rest: true})
		}
		sum := &out[at]
		sum.Messages += e.Messages
		sum.BytesIn += e.BytesIn
		sum.BytesOut += e.BytesOut
	}
	return out
}
