package view

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/base/display"
)

// writeMessages writes the messages of one direction by type and by topic.
func writeMessages(w io.Writer, direction string, rows []status.Event, v *Options) {
	kinds := sumEvents(rows, v.Sort, func(e *status.Event) {
		e.Event = ""
		e.Rest = false
	})
	writeSums(w, direction+" by type", kinds, len(kinds), false)
	events := slices.DeleteFunc(sumEvents(rows, v.Sort, nil), func(e status.Event) bool {
		return e.Event == "" && !e.Rest
	})
	writeSums(w, direction+" by topic", events, v.Topics, true)
	if slices.ContainsFunc(events, func(e status.Event) bool { return e.IsLowerBound }) {
		fmt.Fprintln(w, "  Each topic's counts are lower bounds, because there were too many topics.")
	}
}

// sumEvents merges the rows of all lanes that are equal after simplify, which may be nil. It sorts
// them by one of SortKeys, with the rows of unlisted topics last.
func sumEvents(rows []status.Event, order string, simplify func(*status.Event)) []status.Event {
	type kind struct {
		protocol, message, event string
		rest                     bool
	}
	at := map[kind]int{}
	var all []status.Event
	for _, e := range rows {
		if simplify != nil {
			simplify(&e)
		}
		key := kind{e.Protocol, e.Message, e.Event, e.Rest}
		if j, ok := at[key]; ok {
			all[j].Add(&e)
			continue
		}
		at[key] = len(all)
		all = append(all, e)
	}
	all = ranked(all, order, func(e *status.Event) Portion {
		return Portion{
			Name:  e.Event + " " + e.Protocol + " " + e.Message,
			Count: e.Messages,
			In:    e.BytesIn,
			Link:  e.BytesLink,
		}
	})
	last := map[bool]int{true: 1}
	slices.SortStableFunc(all, func(a, b status.Event) int { return last[a.Rest] - last[b.Rest] })
	return all
}

// writeSums writes at most limit rows, and sums the rest in one row.
func writeSums(w io.Writer, title string, all []status.Event, limit int, events bool) {
	if len(all) == 0 {
		return
	}
	heading := []string{title, "message"}
	if events {
		heading = append(heading, "topic")
	}
	t := display.NewTable(append(heading, "\tmessages", "\twithout sheaf",
		"\twith sheaf", "\tper message", "\tratio")...)
	if events {
		t.SetKeys(2)
	} else {
		t.SetKeys(0, 1)
	}
	row := func(e *status.Event, cells ...string) {
		t.Add(append(cells, display.Number(e.Messages), display.Size(float64(e.BytesIn)), display.Size(e.BytesLink),
			display.Average(e.BytesLink, e.Messages), display.Ratio(float64(e.BytesIn), e.BytesLink))...)
	}
	listed := len(all)
	for listed > 0 && all[listed-1].Rest {
		listed--
	}
	shown := min(limit, listed)
	for i := range all[:shown] {
		cells := []string{
			ProtocolLabel(display.Escape(all[i].Protocol), IsCiphertext(all[i].Encrypted, all[i].Message)),
			cmp.Or(display.Escape(all[i].Message), "-"),
		}
		if events {
			cells = append(cells, display.Shorten(display.Escape(all[i].Event), MaxTopicWidth))
		}
		row(&all[i], cells...)
	}
	if rest := all[shown:]; len(rest) > 0 {
		var sum status.Event
		for i := range rest {
			sum.Add(&rest[i])
		}
		cells := make([]string, len(heading))
		cells[len(cells)-1] = OthersLabel(uint64(listed-shown), listed < len(all))
		row(&sum, cells...)
	}
	t.Write(w)
}

// MaxTopicWidth limits the width of a topic in a table, in columns.
const MaxTopicWidth = 40
