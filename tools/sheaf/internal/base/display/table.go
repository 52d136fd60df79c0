package display

import (
	"fmt"
	"io"
	"strings"
)

// A Table holds rows of cells under a heading. A column is right-aligned if its heading starts
// with a tab. On a terminal, the table fits the width.
type Table struct {
	heading []string
	keys    []int // keys has the indexes of the columns that identify a row.
	Rows    [][]string
}

// NewTable returns a table with the given column headings. The first column identifies a row.
func NewTable(heading ...string) *Table { return &Table{heading: heading, keys: []int{0}} }

// SetKeys selects the columns that identify a row, by their indexes. Each part of a divided table repeats them.
func (t *Table) SetKeys(indexes ...int) { t.keys = indexes }

// Add appends a row. It escapes the cells, so they may hold untrusted text.
func (t *Table) Add(cells ...string) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = Escape(cell)
	}
	t.Rows = append(t.Rows, row)
}

// AddColumn appends a column. The function cell returns its text for a row, which may be untrusted.
func (t *Table) AddColumn(heading string, cell func(row int) string) {
	t.heading = append(t.heading, heading)
	for i := range t.Rows {
		t.Rows[i] = append(t.Rows[i], Escape(cell(i)))
	}
}

// columnGap separates the columns, and indents the table.
const columnGap = "  "

// Write writes the table, indented and with an empty line before it. It fits the [Width] of w.
func (t *Table) Write(w io.Writer) {
	fmt.Fprintln(w)
	for _, line := range t.Lines(Width(w) - len(columnGap)) {
		fmt.Fprintln(w, strings.TrimRight(columnGap+line, " "))
	}
}

// Lines returns the heading and the rows, fitted to a width if that is positive.
func (t *Table) Lines(width int) (lines []string) {
	titles := make([]string, len(t.heading))
	for i, heading := range t.heading {
		titles[i] = strings.TrimPrefix(heading, "\t")
	}
	for i, p := range t.fit(width) {
		if i > 0 {
			lines = append(lines, "")
		}
		lines = p.appendRow(lines, titles)
		for _, row := range t.Rows {
			lines = p.appendRow(lines, row)
		}
	}
	return lines
}

// appendRow appends as many lines as the row's cells in this part need.
func (p part) appendRow(lines, row []string) []string {
	wrapped := make([][]string, len(p))
	height := 1
	for i, c := range p {
		wrapped[i] = wrapCell(cellOf(row, c.index), c.width)
		height = max(height, len(wrapped[i]))
	}
	cells := make([]string, len(p))
	for line := range height {
		for i, c := range p {
			text := cellOf(wrapped[i], line)
			pad := strings.Repeat(" ", max(c.width-columns(text), 0))
			if c.isRight {
				cells[i] = pad + text
			} else {
				cells[i] = text + pad
			}
		}
		lines = append(lines, strings.TrimRight(strings.Join(cells, columnGap), " "))
	}
	return lines
}

// cellOf returns a cell, or "" if the row is shorter.
func cellOf(row []string, i int) string {
	if i < len(row) {
		return row[i]
	}
	return ""
}
