//go:build !slim

package replay

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"

	"sheaf/engine/aggregate"
	"sheaf/tools/internal/framedesc"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/base/display"
)

// A topicCost sums what the messages of --topic cost. It divides the frames and the link's overhead as replay's table
// of topics does, so that both give the same figures.
type topicCost struct {
	rows []topicRow // rows has at most one entry for each direction and type of message.
	all  [2]load    // all counts every frame, by replay.Direction.

	firstTopic string
	hasSeveral bool // hasSeveral is set if the filter has selected more than one topic.
}

// A load is the cost of the groups in some frames, and the link packets that those need.
type load struct{ bytes, linkPackets float64 }

// A topicRow sums the selected messages of one direction and type.
type topicRow struct {
	direction   replay.Direction
	kind        string
	messages    uint64
	linkPackets float64
	parts
}

// parts divides the cost of messages. All fields are in bytes.
type parts struct {
	body           float64
	rawBody        float64 // rawBody is the size of the bodies before compression, once for each group.
	messageHeaders float64
	tcpHeaders     float64
	udpHeaders     float64
	link           float64
	keepalives     float64 // keepalives is a part of link.
}

func (p *parts) headers() float64 { return p.messageHeaders + p.tcpHeaders + p.udpHeaders }

func (p *parts) add(o *parts) {
	p.body += o.body
	p.rawBody += o.rawBody
	p.messageHeaders += o.messageHeaders
	p.tcpHeaders += o.tcpHeaders
	p.udpHeaders += o.udpHeaders
	p.link += o.link
	p.keepalives += o.keepalives
}

// add counts a frame. It must also get the frames without a selected message, because they share the overhead.
func (c *topicCost) add(f *framedesc.Frame, d replay.Direction, topics topicFilter) {
	var frame load
	for i := range f.Groups {
		frame.bytes += f.Groups[i].Cost
	}
	if len(f.Groups) == 0 {
		return
	}
	frame.linkPackets = max(aggregate.LinkPackets(frame.bytes), 1)
	c.all[d].bytes += frame.bytes
	c.all[d].linkPackets += frame.linkPackets
	for i := range f.Groups {
		g := &f.Groups[i]
		headers := headerShare(g)
		for _, m := range g.Messages {
			if !topics.selects(m) {
				continue
			}
			share := 1 / float64(len(f.Groups)*len(g.Messages)) // A frame's costs may all have been rounded to zero.
			if frame.bytes > 0 {
				share = (m.Cost + headers) / frame.bytes
			}
			row := c.row(d, typeName(g, &m))
			row.count(g, &m, headers)
			row.linkPackets += share * frame.linkPackets
			c.firstTopic = cmp.Or(c.firstTopic, m.RawTopic)
			c.hasSeveral = c.hasSeveral || (m.Identifies && m.RawTopic != c.firstTopic)
		}
	}
}

// headerShare returns what each message of a group bears of the cost of its packets' headers.
func headerShare(g *framedesc.Group) float64 {
	cost := g.Cost
	for i := range g.Messages {
		cost -= g.Messages[i].Cost
	}
	return max(cost, 0) / float64(max(len(g.Messages), 1))
}

// row returns the row for a direction and a type. It is valid until the next call.
func (c *topicCost) row(d replay.Direction, kind string) *topicRow {
	i := slices.IndexFunc(c.rows, func(r topicRow) bool { return r.direction == d && r.kind == kind })
	if i < 0 {
		i = len(c.rows)
		c.rows = append(c.rows, topicRow{direction: d, kind: kind})
	}
	return &c.rows[i]
}

// count adds a message of a group, with its share of the packets' headers.
func (r *topicRow) count(g *framedesc.Group, m *framedesc.Message, headers float64) {
	if m.Identifies {
		r.messages += uint64(g.Packets)
	}
	r.body += m.BodyCost
	r.rawBody += float64(m.BodyBytes)
	r.messageHeaders += m.Cost - m.BodyCost
	if g.Shared.IsTCP {
		r.tcpHeaders += headers
	} else {
		r.udpHeaders += headers
	}
}

// shareLink gives each row its share of everything that has crossed the link outside the groups.
func (c *topicCost) shareLink(p *replay.Report) {
	carried := [...]replay.Carried{replay.Up: p.Directions.Up.Carried, replay.Down: p.Directions.Down.Carried}
	for i := range c.rows {
		r := &c.rows[i]
		all := c.all[r.direction]
		link := carried[r.direction]
		share := r.linkPackets / all.linkPackets
		r.link = share * (float64(link.BytesWire) - all.bytes)
		r.keepalives = share * float64(link.BytesKeepalives)
	}
}

// write writes the last lines of a list that has shown some of all frames.
func (c *topicCost) write(w io.Writer, shown, all uint64) {
	var sum parts
	var messages uint64
	table := display.NewTable("bytes per message", "type", "\tmessages",
		"\tbody", "\theaders", "\tlink packets", "\tin all")
	for _, r := range c.rows {
		sum.add(&r.parts)
		messages += r.messages
		each := func(bytes float64) string { return fmt.Sprintf("%.2f", bytes/float64(max(r.messages, 1))) }
		table.Add(directions[r.direction.String()].short, r.kind, display.Number(r.messages),
			each(r.body), each(r.headers()), each(r.link), each(r.body+r.headers()+r.link))
	}
	topics := "this topic"
	if c.hasSeveral {
		topics = "several topics"
	}
	own := sum.body + sum.headers()
	fmt.Fprintf(w, "\n%s of %s: %s on %s in %s, or %s with the link packets\n%s\n", display.Number(shown),
		display.Count(all, "frame"), display.Count(messages, "message"), topics,
		count(int(math.Round(own)), "byte"), formatInt(int(math.Round(own+sum.link))), openHint)
	table.Write(w)
	fmt.Fprintf(w, "\n%s\n", display.Wrap(sum.remedy(), sentenceWidth))
}
