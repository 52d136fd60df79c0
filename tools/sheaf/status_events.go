package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"sheaf/engine"
)

// writeMessages writes all messages sent by their kind, and those about an event by that.
func writeMessages(w io.Writer, p *engine.PeerStatus, v *statusView) {
	kinds := sumEvents(p.Lanes, v.sort, func(e *engine.EventStatus) { e.Event, e.Rest = "", false })
	writeSums(w, "by kind", kinds, len(kinds), false)
	events := slices.DeleteFunc(sumEvents(p.Lanes, v.sort, nil), func(e engine.EventStatus) bool { return e.Event == "" && !e.Rest })
	writeSums(w, "by event", events, v.events, true)
}

// sumEvents adds up the messages of all lanes that are the same after simplify,
// in the order of one of sortKeys, and behind all of them what is not told apart. simplify may be
// nil.
func sumEvents(lanes []engine.LaneStatus, order string, simplify func(*engine.EventStatus)) []engine.EventStatus {
	type kind struct {
		protocol, message, event string
		rest                     bool
	}
	at := map[kind]int{}
	var all []engine.EventStatus
	for i := range lanes {
		for _, e := range lanes[i].Events {
			if simplify != nil {
				simplify(&e)
			}
			key := kind{e.Protocol, e.Message, e.Event, e.Rest}
			j, ok := at[key]
			if !ok {
				at[key] = len(all)
				all = append(all, e)
				continue
			}
			addEvent(&all[j], &e)
		}
	}
	all = ranked(all, order, func(e *engine.EventStatus) portion {
		return portion{name: e.Event + " " + e.Protocol + " " + e.Message, count: e.Messages, in: e.BytesIn, link: e.BytesOut}
	})
	behind := map[bool]int{true: 1}
	slices.SortStableFunc(all, func(a, b engine.EventStatus) int { return behind[a.Rest] - behind[b.Rest] })
	return all
}

func addEvent(sum, e *engine.EventStatus) {
	sum.Messages += e.Messages
	sum.BytesIn += e.BytesIn
	sum.BytesOut += e.BytesOut
}

// writeSums writes at most limit rows of sums, and the rest in one.
func writeSums(w io.Writer, title string, all []engine.EventStatus, limit int, events bool) {
	if len(all) == 0 {
		return
	}
	heading := []string{title, "message"}
	if events {
		heading = append(heading, "event")
	}
	t := newTable(append(heading, "\tmessages", "\tin", "\tin frames", "\ta message", "\t")...)
	row := func(e *engine.EventStatus, cells ...string) {
		t.add(append(cells, number(e.Messages), size(float64(e.BytesIn)), size(e.BytesOut),
			each(e.BytesOut, e.Messages), ratio(float64(e.BytesIn), e.BytesOut))...)
	}
	apart := len(all)
	for apart > 0 && all[apart-1].Rest {
		apart--
	}
	shown := min(limit, apart)
	for i := range all[:shown] {
		cells := []string{marked(printable(all[i].Protocol), hides(all[i].Encrypted, all[i].Message)), cmp.Or(printable(all[i].Message), "-")}
		if events {
			cells = append(cells, shorten(printable(all[i].Event), maxEventWidth))
		}
		row(&all[i], cells...)
	}
	if rest := all[shown:]; len(rest) > 0 {
		var sum engine.EventStatus
		for i := range rest {
			addEvent(&sum, &rest[i])
		}
		cells := make([]string, len(heading))
		cells[len(cells)-1] = others(uint64(apart-shown), apart < len(all))
		row(&sum, cells...)
	}
	t.write(w)
}

// others names the row of what is not listed: so many events, and perhaps those that
// nobody counted apart.
func others(events uint64, rest bool) string {
	if rest {
		return "(all others)"
	}
	return fmt.Sprintf("(%s more)", number(events))
}

// encryptedOf sums up what was sent under encryption.
func encryptedOf(events []engine.EventStatus) (e encrypted) {
	for i := range events {
		e.add(events[i].Protocol, hides(events[i].Encrypted, events[i].Message), events[i].BytesIn)
	}
	return e
}

// writeOpaque writes a hint where much of what was sent is of no known protocol.
func writeOpaque(w io.Writer, events []engine.EventStatus) {
	var opaque, all uint64
	for i := range events {
		all += events[i].BytesIn
		if events[i].Protocol == "opaque" {
			opaque += events[i].BytesIn
		}
	}
	if opaque < opaqueBytes || float64(opaque) < opaqueShare*float64(all) {
		return
	}
	fmt.Fprintf(w, "\n  hint: %.0f%% of what was sent is of no known protocol: it is compared by length and\n", 100*float64(opaque)/float64(all))
	fmt.Fprintln(w, "  content only. If it is one of docs/protocols.md, name its port under protocols =")
	fmt.Fprintln(w, "  [\"NAME@PORT\"].")
}
