package display

import (
	"fmt"
	"io"
	"strings"
)

// A Table holds rows of cells under a heading. A column is right-aligned if its heading starts
// with a tab.
type Table struct {
	heading []string
	Rows    [][]string
}

// NewTable returns a table with the given column headings.
func NewTable(heading ...string) *Table { return &Table{heading: heading} }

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

// Write writes the table with an empty line before it.
func (t *Table) Write(w io.Writer) {
	rows := [][]string{make([]string, len(t.heading))}
	width := make([]int, len(t.heading))
	right := make([]bool, len(t.heading))
	for i, h := range t.heading {
		rows[0][i], right[i] = strings.CutPrefix(h, "\t")
	}
	rows = append(rows, t.Rows...)
	for _, row := range rows {
		for i, cell := range row {
			width[i] = max(width[i], columns(cell))
		}
	}
	fmt.Fprintln(w)
	for _, row := range rows {
		var line strings.Builder
		for i, cell := range row {
			pad := strings.Repeat(" ", width[i]-columns(cell))
			if right[i] {
				cell = pad + cell
			} else {
				cell += pad
			}
			line.WriteString("  " + cell)
		}
		fmt.Fprintln(w, strings.TrimRight(line.String(), " "))
	}
}
