//go:build !slim

package replay

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"sheaf/engine/aggregate"
	"sheaf/tools/internal/framedesc"
	"sheaf/tools/replay"
	"sheaf/tools/replay/dissect"
	"sheaf/tools/sheaf/internal/base/display"
)

// A wording has the text for a line of the list, and that for an opened frame.
type wording struct{ short, long string }

var directions = map[string]wording{
	replay.Up.String():   {"to broker", "to the broker"},
	replay.Down.String(): {"from broker", "from the broker"},
}

var reasons = map[string]wording{
	aggregate.FlushWindow.String():   {"waited enough", "a message had waited as long as it may"},
	aggregate.FlushQuiet.String():    {"burst paused", "the burst of packets had paused"},
	aggregate.FlushAck.String():      {"ACK due", "an acknowledgement had waited as long as it may"},
	aggregate.FlushUrgent.String():   {"urgent", "a packet was urgent"},
	aggregate.FlushComplete.String(): {"burst complete", "all the expected packets had arrived"},
	aggregate.FlushFull.String():     {"frame full", "the frame was full"},
	aggregate.FlushAlone.String():    {"none expected", "no other message was expected soon"},
	aggregate.FlushPing.String():     {"ping due", "a keepalive had waited as long as it may"},
	aggregate.FlushEnd.String():      {"too many flows", "replay had to empty its table of flows"},
}

// lineFormat has fixed widths, because each line is printed before the next frame exists.
const lineFormat = "%6s %9s  %-11s %7s %9s %9s  %-14s  %s\n"

// contentWidth is the width of the last column's first item.
const contentWidth = 36

func writeHeading(w io.Writer) {
	fmt.Fprintf(w, lineFormat, "frame", "seconds", "direction",
		"packets", "bytes in", "bytes out", "why sent", "content")
}

func writeLine(w io.Writer, f *framedesc.Frame, topics topicFilter) {
	fmt.Fprintf(w, lineFormat, fmt.Sprint(f.Number), fmt.Sprintf("%.3f", f.Seconds), directions[f.Direction].short,
		formatInt(f.Packets), formatInt(f.BytesIn), formatInt(f.BytesFrame), reasons[f.Reason].short, content(f, topics))
}

// content names the first topic of a frame that the filter selects, or else its first kind of message or packet.
// It adds how many others the frame has.
func content(f *framedesc.Frame, topics topicFilter) string {
	var topic, kind, headers string
	all := make(map[string]bool)
	for i := range f.Groups {
		g := &f.Groups[i]
		if len(g.Messages) == 0 {
			name := bareName(&g.Shared)
			headers = cmp.Or(headers, name)
			all[name] = true
		}
		for k := range g.Messages {
			m := &g.Messages[k]
			name := cmp.Or(m.Topic, typeName(g, m))
			if topic == "" && topics.selects(*m) {
				topic = m.Topic
			}
			kind = cmp.Or(kind, name)
			all[name] = true
		}
	}
	first := display.Shorten(display.Escape(cmp.Or(topic, kind, headers, "acknowledges frames")), contentWidth)
	if len(all) > 1 {
		return fmt.Sprintf("%s and %s more", first, formatInt(len(all)-1))
	}
	return first
}

// bareName names packets that have no payload.
func bareName(s *framedesc.Shared) string {
	if s.Flags != "" {
		return "TCP " + s.Flags
	}
	return s.Headers
}

// typeName names the protocol and the type of a group's message.
func typeName(g *framedesc.Group, m *framedesc.Message) string {
	title := dissect.Title(m.Protocol)
	switch {
	case g.Shared.Headers == framedesc.Verbatim:
		return "a whole packet"
	case title == dissect.Payload:
		return "unrecognised payload"
	}
	return strings.TrimSpace(title + " " + m.Type)
}

// totals sums frames.
type totals struct{ frames, packets, bytesIn, bytesFrames uint64 }

func (t *totals) add(f *framedesc.Frame) {
	t.frames++
	t.packets += uint64(f.Packets)
	t.bytesIn += uint64(f.BytesIn)
	t.bytesFrames += uint64(f.BytesFrame)
}

// openHint follows the sum of the listed frames.
const openHint = "Use --frame NUMBER to open one."

// write writes the last lines of the list of all frames.
func (t *totals) write(w io.Writer) {
	fmt.Fprintf(w, "\n%s: %s of %s in %s, without the transport's overhead\n%s\n", display.Count(t.frames, "frame"),
		display.Count(t.packets, "packet"), display.Count(t.bytesIn, "byte"),
		display.Count(t.bytesFrames, "byte"), openHint)
}

func formatInt(n int) string { return display.Number(uint64(n)) }

func count(n int, thing string) string { return display.Count(uint64(n), thing) }
