package display

// This file fits a table to a terminal without leaving anything out. Long cells wrap, and the columns that still do
// not fit continue in a further part below, which repeats the key columns.

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/rivo/uniseg"

	"sheaf/internal/base/lazyregexp"
)

const (
	// wrapWidth is the width to which a column of text is narrowed before the table is divided.
	wrapWidth = 20
	// minWidth is the width to which a column is narrowed before an address or a figure is broken.
	minWidth = 8
)

// A column is the layout of one of a table's columns.
type column struct {
	index   int
	isRight bool
	isKey   bool
	// full is the width of the widest cell, and whole that of the widest address or figure.
	full, whole int
	// width is how much the column gets.
	width int
}

// A part is the columns that are written side by side.
type part []column

func (p part) width() int {
	total := len(columnGap) * (len(p) - 1)
	for _, c := range p {
		total += c.width
	}
	return total
}

// measure returns all columns at their full widths.
func (t *Table) measure() part {
	all := make(part, len(t.heading))
	for i, heading := range t.heading {
		title, isRight := strings.CutPrefix(heading, "\t")
		c := column{index: i, isRight: isRight, isKey: slices.Contains(t.keys, i), full: columns(title)}
		for _, row := range t.Rows {
			c.full = max(c.full, columns(cellOf(row, i)))
		}
		c.width = c.full
		all[i] = c
	}
	return all
}

// fit returns the parts in which the table fits a width.
func (t *Table) fit(width int) []part {
	all := t.measure()
	if width <= 0 || all.width() <= width {
		return []part{all}
	}
	all = slices.DeleteFunc(all, func(c column) bool { return c.full == 0 })
	for i := range all {
		t.narrow(&all[i])
	}
	parts := all.divide(width)
	for _, p := range parts {
		p.resize(width)
	}
	return parts
}

// narrow gives a column the least width at which it reads well. Only a key's words are broken, because the keys take
// room in every part.
func (t *Table) narrow(c *column) {
	longestWord := 0
	for _, row := range t.Rows {
		cell := cellOf(row, c.index)
		if c.isRight {
			c.whole = max(c.whole, columns(cell))
			continue
		}
		for word := range strings.FieldsSeq(cell) {
			longestWord = max(longestWord, columns(word))
			if isAddress(strings.TrimSuffix(word, ",")) {
				c.whole = max(c.whole, columns(word))
			}
		}
	}
	c.width = max(c.whole, min(c.full, wrapWidth))
	if !c.isKey {
		c.width = max(c.width, longestWord)
	}
}

func isAddress(word string) bool {
	address, _, _ := strings.Cut(word, "/")
	_, withoutPort := netip.ParseAddr(address)
	_, withPort := netip.ParseAddrPort(address)
	return withoutPort == nil || withPort == nil
}

// divide distributes the columns over parts. Each part has the keys and at least one other column. Adjacent columns
// of figures stay together if one part can hold them.
func (p part) divide(width int) (parts []part) {
	keys := slices.DeleteFunc(slices.Clone(p), func(c column) bool { return !c.isKey })
	rest := slices.DeleteFunc(slices.Clone(p), func(c column) bool { return c.isKey })
	current := slices.Clone(keys)
	for len(rest) > 0 {
		n := 1
		for n < len(rest) && rest[0].isRight && rest[n].isRight {
			n++
		}
		if slices.Concat(keys, rest[:n]).width() > width {
			n = 1
		}
		if len(current) > len(keys) && slices.Concat(current, rest[:n]).width() > width {
			parts = append(parts, current)
			current = slices.Clone(keys)
		}
		current = append(current, rest[:n]...)
		rest = rest[n:]
	}
	parts = append(parts, current)
	for _, each := range parts {
		slices.SortFunc(each, func(a, b column) int { return cmp.Compare(a.index, b.index) })
	}
	return parts
}

// resize takes from the widest columns what exceeds a width, or gives the spare room to the columns that wrap.
func (p part) resize(width int) {
	p.shrink(width, func(c column) int { return max(c.whole, minWidth) })
	p.shrink(width, func(column) int { return 1 })
	for i := range p {
		spare := max(width-p.width(), 0)
		p[i].width = min(p[i].full, p[i].width+spare)
	}
}

// shrink narrows the columns until they fit a width, or until each has the width that least returns.
func (p part) shrink(width int, least func(column) int) {
	for p.width() > width {
		var widest *column
		for i, c := range p {
			if c.width > least(c) && (widest == nil || c.width > widest.width) {
				widest = &p[i]
			}
		}
		if widest == nil {
			return
		}
		widest.width--
	}
}

// leadingFingerprint matches the first word of a text, if that word has a key's fingerprint.
var leadingFingerprint = lazyregexp.New(`^[^ ]*[0-9A-Z]{7}(?:-[0-9A-Z]{7}){7}[^ ]*`)

// wrapCell breaks a cell into lines at spaces, and within the words that are wider than a line. A fingerprint exceeds
// the width instead, because users copy it.
func wrapCell(cell string, width int) (lines []string) {
	for columns(cell) > width {
		line := prefix(cell, width)
		if words, _, ok := strings.CutLast(prefix(cell, width+1), " "); ok && words != "" {
			line = words
		} else if word := leadingFingerprint().FindString(cell); word != "" {
			line = word
		}
		if line == "" { // One character is wider than the column.
			line, _, _, _ = uniseg.FirstGraphemeClusterInString(cell, -1)
		}
		lines = append(lines, line)
		cell = strings.TrimLeft(cell[len(line):], " ")
	}
	if cell != "" {
		lines = append(lines, cell)
	}
	return lines
}
