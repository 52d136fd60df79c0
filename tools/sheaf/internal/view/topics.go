package view

import (
	"cmp"
	"io"
	"slices"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/display"
)

// writeMessages writes the sent messages by type and by topic.
func writeMessages(w io.Writer, p *engine.PeerStatus, v *Options) {
	kinds := sumEvents(p.Lanes, v.Sort, func(e *engine.EventStatus) { e.Event, e.Rest = "", false })
	writeSums(w, "by type", kinds, len(kinds), false)
	events := slices.DeleteFunc(sumEvents(p.Lanes, v.Sort, nil), func(e engine.EventStatus) bool { return e.Event == "" && !e.Rest })
	writeSums(w, "by topic", events, v.Topics, true)
}

// sumEvents merges the rows of all lanes that are equal after simplify, which may be nil. It sorts
// them by one of SortKeys, with the rows of unlisted topics last.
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
	all = ranked(all, order, func(e *engine.EventStatus) Portion {
		return Portion{Name: e.Event + " " + e.Protocol + " " + e.Message, Count: e.Messages, In: e.BytesIn, Link: e.BytesOut}
	})
	last := map[bool]int{true: 1}
	slices.SortStableFunc(all, func(a, b engine.EventStatus) int { return last[a.Rest] - last[b.Rest] })
	return all
}

func addEvent(sum, e *engine.EventStatus) {
	sum.Messages += e.Messages
	sum.BytesIn += e.BytesIn
	sum.BytesOut += e.BytesOut
}

// writeSums writes at most limit rows, and sums the rest in one row.
func writeSums(w io.Writer, title string, all []engine.EventStatus, limit int, events bool) {
	if len(all) == 0 {
		return
	}
	heading := []string{title, "message"}
	if events {
		heading = append(heading, "topic")
	}
	t := display.NewTable(append(heading, "\tmessages", "\twithout sheaf", "\twith sheaf", "\tper message", "\tratio")...)
	row := func(e *engine.EventStatus, cells ...string) {
		t.Add(append(cells, display.Number(e.Messages), display.Size(float64(e.BytesIn)), display.Size(e.BytesOut),
			display.Average(e.BytesOut, e.Messages), display.Ratio(float64(e.BytesIn), e.BytesOut))...)
	}
	listed := len(all)
	for listed > 0 && all[listed-1].Rest {
		listed--
	}
	shown := min(limit, listed)
	for i := range all[:shown] {
		cells := []string{ProtocolLabel(display.Escape(all[i].Protocol), IsCiphertext(all[i].Encrypted, all[i].Message)), cmp.Or(display.Escape(all[i].Message), "-")}
		if events {
			cells = append(cells, display.Shorten(display.Escape(all[i].Event), MaxTopicWidth))
		}
		row(&all[i], cells...)
	}
	if rest := all[shown:]; len(rest) > 0 {
		var sum engine.EventStatus
		for i := range rest {
			addEvent(&sum, &rest[i])
		}
		cells := make([]string, len(heading))
		cells[len(cells)-1] = OthersLabel(uint64(listed-shown), listed < len(all))
		row(&sum, cells...)
	}
	t.Write(w)
}

// MaxTopicWidth limits the width of a topic in a table, in columns.
const MaxTopicWidth = 40
