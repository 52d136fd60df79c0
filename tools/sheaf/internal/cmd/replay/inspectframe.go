//go:build !slim

package replay

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"sheaf/tools/internal/framedesc"
	"sheaf/tools/replay/dissect"
	"sheaf/tools/sheaf/internal/base/display"
)

// textWidth is the width of the text beside a cost and its label.
const textWidth = 72

// A frameView has the flags that decide what the text of an opened frame shows.
type frameView struct {
	topics   topicFilter
	packet   int // packet is the value of --packet, or 0.
	allBytes bool
}

// write writes an opened frame. The costs are in a column of their own, which adds up to the frame's size.
func (v frameView) write(w io.Writer, f *framedesc.Frame) {
	fmt.Fprintf(w, "frame %d, %s, at %.3f s: %s of %s in %s\n", f.Number, directions[f.Direction].long, f.Seconds,
		count(f.Packets, "packet"), count(f.BytesIn, "byte"), count(f.BytesFrame, "byte"))
	fmt.Fprintf(w, "It was sent because %s.\n", reasons[f.Reason].long)
	hasHiddenBytes := false
	for i := range f.Groups {
		g := &f.Groups[i]
		if !v.topics.selectsGroup(*g) {
			continue
		}
		fmt.Fprintf(w, "\ngroup %d: %s of %s in %.2f bytes\n",
			i+1, count(g.Packets, "packet"), count(g.BytesIn, "byte"), g.Cost)
		v.writeGroup(w, g)
		hasHiddenBytes = hasHiddenBytes ||
			slices.ContainsFunc(g.Messages, func(m framedesc.Message) bool { return m.Hidden })
	}
	fmt.Fprintf(w, "\nthe rest of the frame\n")
	selected := v.topics.narrow(*f)
	if others := len(f.Groups) - len(selected.Groups); others > 0 {
		writeCost(w, selected.Overhead.OtherGroups, "other groups",
			count(others, "group")+" that --topic does not select")
	}
	o := &f.Overhead
	writeCost(w, o.Framing, "framing", "the frame's length, and a digest that verifies its packets")
	writeCost(w, o.Head, "head", "a clock, the acknowledgement of frames, and which flows are pairs")
	if o.Padding != 0 {
		writeCost(w, o.Padding, "padding", "zeros that hide the frame's size, or that limit the work per byte")
	}
	writeCost(w, o.Rounding, "rounding", "to a whole number of bytes")
	writeCost(w, float64(f.BytesFrame), "bytes in all", "")
	if hasHiddenBytes {
		fmt.Fprintln(w, "\nBytes that might hold a password are hidden. --all-bytes shows them.")
	}
}

func (v frameView) writeGroup(w io.Writer, g *framedesc.Group) {
	writeCost(w, g.Shared.Cost, "shared fields", shared(&g.Shared)...)
	for i := range g.Messages {
		m := &g.Messages[i]
		writeCost(w, m.Cost, "sent once", v.message(g, m)...)
	}
	if g.Shared.Headers != framedesc.Verbatim {
		writeCost(w, g.Addresses.Cost, "address list", slices.Concat(flows(g.Rebuilt), addressSources(g))...)
		cost, lines := differences(g.Differences)
		writeCost(w, cost, "differences", lines...)
	}
	if g.Packets == 1 {
		writeRow(w, "", "the packet", layers(&g.Rebuilt[0]))
		return
	}
	writeRow(w, "", "packets", numbers(g.Rebuilt))
	for i := range g.Rebuilt {
		switch p := &g.Rebuilt[i]; {
		case i == 0:
			writeRow(w, "", "first packet", layers(p))
		case i == g.Packets-1:
			writeRow(w, "", "last packet", layers(p))
		case p.Number == v.packet:
			writeRow(w, "", "chosen packet", layers(p))
		}
	}
}

// numbers lists the positions of packets in the capture. It joins consecutive ones into ranges, as editcap takes them.
func numbers(packets []framedesc.Packet) []string {
	var all []int
	for i := range packets {
		all = append(all, packets[i].Number)
	}
	slices.Sort(all)
	var items []string
	for len(all) > 0 {
		n := 1
		for n < len(all) && all[n] == all[0]+n {
			n++
		}
		item := strconv.Itoa(all[0])
		if n > 1 {
			item += "-" + strconv.Itoa(all[n-1])
		}
		items = append(items, item)
		all = all[n:]
	}
	items[0] = "numbers " + items[0]
	return wrap(items...)
}

func writeCost(w io.Writer, cost float64, label string, lines ...string) {
	writeRow(w, fmt.Sprintf("%.2f", cost), label, lines)
}

// writeRow writes lines, which may be untrusted, beside a cost and a label.
func writeRow(w io.Writer, cost, label string, lines []string) {
	for _, line := range lines {
		fmt.Fprintln(w, strings.TrimRight(fmt.Sprintf("%9s  %-13s  %s", cost, label, fit(line)), " "))
		cost = ""
		label = ""
	}
}

// fit escapes text, and shortens it to the width of a line.
func fit(text string) string { return display.Shorten(display.Escape(text), textWidth) }

// fold escapes text, and divides it into lines that fit. It allows two columns for each character beyond ASCII.
func fold(text string) (lines []string) {
	room := 0
	for _, r := range display.Escape(text) {
		width := min(utf8.RuneLen(r), 2)
		if width > room {
			lines = append(lines, "")
			room = textWidth
		}
		lines[len(lines)-1] += string(r)
		room -= width
	}
	return lines
}

// wrap joins items with commas, in as few lines as they fit. It indents the further lines, and skips empty items.
func wrap(items ...string) (lines []string) {
	for _, item := range items {
		item = display.Escape(item)
		switch last := len(lines) - 1; {
		case item == "":
		case last < 0:
			lines = append(lines, item)
		case len(lines[last])+len(", ")+len(item)+len(",") <= textWidth:
			lines[last] += ", " + item
		default:
			lines[last] += ","
			lines = append(lines, "  "+item)
		}
	}
	return lines
}

func shared(s *framedesc.Shared) []string {
	if s.Headers == framedesc.Verbatim {
		return []string{"none, because its headers cannot be compressed"}
	}
	items := []string{s.Headers}
	if s.Flags != "" {
		items = append(items, "flags "+s.Flags)
	}
	if s.Decrypted {
		items = append(items, "TLS that the other gateway rebuilds")
	}
	if s.KeyBytes > 0 {
		items = append(items, count(s.KeyBytes, "byte")+" of TLS key material")
	}
	return wrap(items...)
}

var codings = map[string]string{
	framedesc.Repeated: "as a repeat of an earlier one",
	framedesc.Changed:  "as a change to an earlier one",
	framedesc.Modelled: "compressed without an earlier one",
	framedesc.Copied:   "with copies of earlier data",
	framedesc.Literal:  "as literal bytes, which zstd may compress",
}

func (v frameView) message(g *framedesc.Group, m *framedesc.Message) []string {
	title := strings.TrimSpace(typeName(g, m) + " " + m.Topic)
	if m.Continued {
		title += ", continued"
	}
	lines := []string{title}
	if v.allBytes {
		lines = append(lines, fold(m.Body)...)
	} else if m.Body != "" {
		lines = append(lines, m.Body)
	}
	coding := count(m.Bytes, "byte") + " " + codings[m.Coding]
	usesSimilar := m.Coding == framedesc.Repeated || m.Coding == framedesc.Changed
	if usesSimilar && m.Similar != "" {
		coding += ", similar by " + m.Similar
	}
	return append(lines, coding)
}

// flows names the first flows of a group. It names an end only once if all have it in common.
func flows(packets []framedesc.Packet) []string {
	first := &packets[0]
	sameFrom := !slices.ContainsFunc(packets, func(p framedesc.Packet) bool { return p.From != first.From })
	sameTo := !slices.ContainsFunc(packets, func(p framedesc.Packet) bool { return p.To != first.To })
	var names []string
	for _, p := range packets[:min(len(packets), 2)] {
		switch {
		case len(names) > 0 && sameFrom:
			names = append(names, p.To)
		case len(names) > 0 && sameTo:
			names = append(names, p.From)
		case sameTo && !sameFrom:
			names = append(names, "to "+p.To+" from "+p.From)
		default:
			names = append(names, "from "+p.From+" to "+p.To)
		}
	}
	if more := len(packets) - len(names); more > 0 {
		names = append(names, "and "+formatInt(more)+" more")
	}
	return wrap(names...)
}

var lists = map[string]string{
	framedesc.Recipients: " known from the last similar packets",
	framedesc.Owing:      " known to owe an ACK",
}

// addressSources says how a group's flows were named.
func addressSources(g *framedesc.Group) []string {
	var items []string
	add := func(n int, text string) {
		if n > 0 {
			items = append(items, count(n, "flow")+text)
		}
	}
	a := &g.Addresses
	add(a.Listed, lists[a.List])
	add(g.Packets-a.Listed-a.New, " that the other gateway knows")
	add(a.New, " not seen before")
	return wrap(items...)
}

// differences returns the cost of a group's own fields. It names first those that cost most.
func differences(all []framedesc.Difference) (cost float64, lines []string) {
	var missed, predicted []string
	byCost := func(a, b framedesc.Difference) int { return cmp.Compare(b.Cost, a.Cost) }
	for _, d := range slices.SortedStableFunc(slices.Values(all), byCost) {
		cost += d.Cost
		if !d.Predicted {
			missed = append(missed, fmt.Sprintf("%s %.2f", d.Field, d.Cost))
		}
	}
	for _, d := range all {
		if d.Predicted {
			predicted = append(predicted, d.Field)
		}
	}
	if len(predicted) > 0 {
		predicted[0] = "as predicted: " + predicted[0]
	}
	return cost, slices.Concat(wrap(missed...), wrap(predicted...))
}

// layers gives the number of a packet, and describes each of its layers.
func layers(p *framedesc.Packet) []string {
	lines := []string{"number " + strconv.Itoa(p.Number)}
	for _, l := range p.Layers {
		name := l.Name
		if l.Decrypted {
			name = "decrypted " + name
		}
		if l.Name == dissect.Body || l.Name == dissect.Payload {
			lines = append(lines, strings.TrimSuffix(name+" of "+count(l.Bytes, "byte")+": "+l.Summary, ": "))
			continue
		}
		items := []string{strings.TrimSpace(name + " " + l.Summary + " " + l.Topic)}
		for _, f := range l.Fields {
			items = append(items, f.Name+" "+f.Value)
		}
		lines = append(lines, wrap(items...)...)
	}
	return lines
}
