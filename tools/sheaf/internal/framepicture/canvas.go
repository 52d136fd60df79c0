//go:build !slim

package main

import (
	"fmt"
	"html"
	"strings"

	"sheaf/tools/sheaf/internal/base/display"
)

// A canvas collects the elements of an SVG picture. Its units are pixels.
type canvas struct{ strings.Builder }

// A box is a rectangle.
type box struct{ x, y, width, height int }

// A style is a list of SVG attributes for text.
type style string

const (
	plain   style = `font-size="12"`
	bold    style = `font-size="13" font-weight="bold"`
	figure  style = bold + ` text-anchor="end"`
	heading style = `font-size="14" font-weight="bold" text-anchor="middle" fill="#ffffff"`
	note    style = plain + ` text-anchor="middle" fill="#ffffff"`
)

func (c *canvas) fill(b box, colour string) {
	fmt.Fprintf(c, `<rect x="%d" y="%d" width="%d" height="%d" rx="3" fill="%s"/>`+"\n",
		b.x, b.y, b.width, b.height, colour)
}

// text draws one line, which may come from a packet.
func (c *canvas) text(x, y int, s style, text string) {
	fmt.Fprintf(c, `<text x="%d" y="%d" %s>%s</text>`+"\n", x, y, s, html.EscapeString(display.Escape(text)))
}

// arrow draws an arrow that points to the right, and is centred on a point.
func (c *canvas) arrow(x, y int) {
	fmt.Fprintf(c, `<path d="M%d %d v-10 h14 v-8 l14 13 l-14 13 v-8 z" fill="%s"/>`+"\n", x-14, y+5, arrowColour)
}

// shorten limits text, which may come from a packet, to its first n characters.
func shorten(text string, n int) string {
	if all := []rune(display.Escape(text)); len(all) > n {
		return string(all[:n-1]) + "…"
	}
	return text
}
