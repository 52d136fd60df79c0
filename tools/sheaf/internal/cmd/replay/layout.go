package replay

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/base/display"
)

// A layout is a form of the text report.
type layout int

const (
	// full has every table, and lines of any length. Scripts get it, and so does --verbose.
	full layout = iota
	// brief has only the verdict and the hints, and fits briefWidth or a narrower terminal.
	brief
)

const briefWidth = 80

// chooseLayout returns the layout for an output. A flag that only a table reflects implies --verbose.
func (o *options) chooseLayout(stdout io.Writer) layout {
	needsTables := o.verbose || o.compare || o.split || len(o.guests) > 0 || (o.given("events") && o.sites == "")
	if !needsTables && !o.json && display.NewScreen(stdout).IsTerminal() {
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

// writeHeaded writes a heading directly above what compose writes, which must begin with a line break.
// If compose writes nothing, the heading is left out.
func writeHeaded(w io.Writer, heading string, compose func(io.Writer)) {
	text := display.NewBuffer(display.Width(w))
	compose(text)
	if text.Len() > 0 {
		fmt.Fprintf(w, "\n%s:%s", heading, text.String())
	}
}

// tableSettings names the settings of the tables, which describe a new tunnel instead of the verdict's month.
func (o *options) tableSettings(p *replay.Report) string {
	settings := fmt.Sprintf("%s profile, window %v", cmp.Or(o.gateway.Profile, "default"), o.window)
	switch {
	case o.path != "":
		settings += ", your settings"
	case slices.ContainsFunc(tuningFlags, o.given):
		settings += ", your flags"
	}
	return settings + encryptionNote(p)
}
