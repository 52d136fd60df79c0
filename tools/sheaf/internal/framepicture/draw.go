//go:build !slim

package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"sheaf/tools/internal/framedesc"
	"sheaf/tools/sheaf/internal/base/display"
)

// Each field of a packet has the colour of the part of the frame that carries it.
const (
	onceColour       = "#bfe8c6"
	addressColour    = "#c3defb"
	differenceColour = "#ffdfa8"
	neutralColour    = "#dde2e8"
	barColour        = "#4b5866"
	arrowColour      = "#7d8894"
	textColour       = "#1b1f24"
)

const (
	columnWidth   = 272
	columnGap     = 40
	width, height = 3*columnWidth + 2*columnGap, 372

	top        = 56 // top is where the content of a column begins, below its heading.
	rowHeight  = 22
	labelWidth = 54
	// These are the characters that fit beside a layer's name, and in a part of the frame.
	rowText  = 30
	partText = 36
)

// draw returns the picture of a frame that has one group with one message.
func draw(f *framedesc.Frame) string {
	var c canvas
	g := &f.Groups[0]
	packets := fmt.Sprintf("%d packets, %s bytes", f.Packets, display.Number(uint64(f.BytesIn)))
	fmt.Fprintf(&c, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" `,
		width, height)
	fmt.Fprintf(&c, `font-family="Helvetica, Arial, sans-serif" fill="%s">`+"\n", textColour)
	fmt.Fprintf(&c, "<title>%s cross the link as one frame of %d bytes</title>\n", packets, f.BytesFrame)

	const (
		left   = 0
		middle = columnWidth + columnGap
		right  = 2 * (columnWidth + columnGap)
	)
	c.heading(left, packets, "enter one gateway")
	c.packets(left, g)
	c.arrow(middle-columnGap/2, (top+height)/2)
	c.heading(middle, fmt.Sprintf("1 frame, %d bytes", f.BytesFrame), "crosses the link")
	c.frame(middle, f)
	c.arrow(right-columnGap/2, (top+height)/2)
	c.heading(right, packets, "leave the other, byte for byte")
	c.packets(right, g)
	return c.String() + "</svg>\n"
}

func (c *canvas) heading(x int, title, subtitle string) {
	c.fill(box{x, 0, columnWidth, top - 10}, barColour)
	c.text(x+columnWidth/2, 20, heading, title)
	c.text(x+columnWidth/2, 37, note, subtitle)
}

// packets draws the first and the last packet of a group.
func (c *canvas) packets(x int, g *framedesc.Group) {
	first, last := rows(&g.Rebuilt[0]), rows(&g.Rebuilt[len(g.Rebuilt)-1])
	c.packet(x, top, first)
	middle := (top + height) / 2
	c.fill(box{x + labelWidth, middle - rowHeight/2, columnWidth - 2*labelWidth, rowHeight}, barColour)
	c.text(x+columnWidth/2, middle+4, note, fmt.Sprintf("%d more packets", len(g.Rebuilt)-2))
	c.packet(x, height-len(last)*rowHeight, last)
}

// A row is one line of a packet. Its label is empty if it continues a layer.
type row struct{ label, text, colour string }

// perFlow lists the fields that the picture shows for the differences between the packets.
var perFlow = []string{"seq", "timestamp", "packet identifier"}

func rows(p *framedesc.Packet) (all []row) {
	for _, l := range p.Layers {
		colour := onceColour
		if slices.Contains([]string{"IPv4", "IPv6", "TCP", "UDP"}, l.Name) {
			colour = addressColour
		}
		all = append(all, row{l.Name, strings.TrimSpace(l.Summary + " " + l.Topic), colour})
		for _, f := range l.Fields {
			if slices.Contains(perFlow, f.Name) {
				all = append(all, row{"", f.Name + " " + f.Value, differenceColour})
			}
		}
	}
	return all
}

func (c *canvas) packet(x, y int, rows []row) {
	c.fill(box{x, y, columnWidth, len(rows) * rowHeight}, neutralColour)
	for _, r := range rows {
		c.fill(box{x + labelWidth, y + 1, columnWidth - labelWidth - 1, rowHeight - 2}, r.colour)
		c.text(x+labelWidth+6, y+15, plain, shorten(r.text, rowText))
		if r.label != "" {
			c.text(x+6, y+15, bold, r.label)
		}
		y += rowHeight
	}
}

// A part is one box of the frame.
type part struct {
	name, colour string
	cost         float64
	lines        []string
}

// frame draws the parts of a frame, whose costs add up to its size.
func (c *canvas) frame(x int, f *framedesc.Frame) {
	const (
		gap        = 4
		lineHeight = 17
	)
	g := &f.Groups[0]
	o := &f.Overhead
	parts := []part{
		sentOnce(g), addressList(g), differences(g),
		{"Framing", neutralColour, o.Framing + o.Head + o.Rounding + o.Padding, []string{"length, clock and digest"}},
	}
	padding := height - top + gap
	for _, p := range parts {
		padding -= (1+len(p.lines))*lineHeight + gap
	}
	padding /= len(parts)
	y := top
	for i, p := range parts {
		b := box{x, y, columnWidth, (1+len(p.lines))*lineHeight + padding}
		if i == len(parts)-1 {
			b.height = height - y
		}
		c.fill(b, p.colour)
		baseline := y + padding/2 + 13
		c.text(x+8, baseline, bold, p.name)
		c.text(x+columnWidth-8, baseline, figure, fmt.Sprintf("%.2f bytes", p.cost))
		for k, line := range p.lines {
			c.text(x+8, baseline+(k+1)*lineHeight, plain, shorten(line, partText))
		}
		y += b.height + gap
	}
}

func sentOnce(g *framedesc.Group) part {
	m := &g.Messages[0]
	how := "compressed"
	switch m.Coding {
	case framedesc.Changed:
		how = "as a change to a similar message"
	case framedesc.Repeated:
		how = "as a repeat of an earlier message"
	}
	return part{"Sent once", onceColour, g.Shared.Cost + m.Cost, []string{m.Type + " " + m.Topic, m.Body, how}}
}

func addressList(g *framedesc.Group) part {
	lines := []string{fmt.Sprintf("%s and %d more", g.Rebuilt[0].To, len(g.Rebuilt)-1)}
	if g.Addresses.List == framedesc.Recipients {
		lines = append(lines, fmt.Sprintf("%d known from earlier messages", g.Addresses.Listed))
	}
	return part{"Address list", addressColour, g.Addresses.Cost, lines}
}

// differences names the field that costs most, and counts the others.
func differences(g *framedesc.Group) part {
	p := part{name: "Differences", colour: differenceColour, lines: []string{"each packet's own header fields"}}
	predicted := 0
	for _, d := range g.Differences {
		p.cost += d.Cost
		if d.Predicted {
			predicted++
		}
	}
	most := slices.MaxFunc(g.Differences, func(a, b framedesc.Difference) int { return cmp.Compare(a.Cost, b.Cost) })
	if !most.Predicted {
		p.lines = append(p.lines, fmt.Sprintf("%s: %.2f bytes", most.Field, most.Cost))
	}
	p.lines = append(p.lines, fmt.Sprintf("%d of %d fields were as predicted", predicted, len(g.Differences)))
	return p
}
