package replaycmd

import (
	"cmp"
	"io"

	"sheaf/tools/sheaf/internal/display"
)

// A layout is a form of the text report.
type layout int

const (
	// full has every table, and lines of any length. Scripts get it, and so does --verbose.
	full layout = iota
	// brief leaves out the breakdowns, and fits briefWidth or a narrower terminal.
	brief
)

const briefWidth = 80

// chooseLayout returns the layout for an output.
func chooseLayout(stdout io.Writer, verbose bool) layout {
	if !verbose && display.NewScreen(stdout).IsTerminal() {
		return brief
	}
	return full
}

// write writes the text that compose produces.
func (l layout) write(w io.Writer, compose func(io.Writer)) {
	if l == full {
		compose(w)
		return
	}
	width := min(cmp.Or(display.Width(w), briefWidth), briefWidth)
	text := display.NewBuffer(width)
	compose(text)
	io.WriteString(w, display.Wrap(text.String(), width))
}

// writeTable writes a table. The brief layout may leave out the dispensable columns, in the given order.
func (l layout) writeTable(w io.Writer, t *display.Table, dispensable ...string) {
	if l == brief {
		t.Abridge(display.Width(w), dispensable...)
	}
	t.Write(w)
}
