package display

import (
	"fmt"
	"io"
	"slices"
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

// columnGap precedes each cell.
const columnGap = "  "

// widths returns the width of each column, and that of the table.
func (t *Table) widths() (each []int, total int) {
	for i, h := range t.heading {
		width := columns(strings.TrimPrefix(h, "\t"))
		for _, row := range t.Rows {
			if i < len(row) {
				width = max(width, columns(row[i]))
			}
		}
		each = append(each, width)
		total += len(columnGap) + width
	}
	return each, total
}

// Fit narrows the table to a width. It removes as many of the dispensable columns as necessary, in the given order,
// and then shortens the cells of the widest column that is aligned to the left.
func (t *Table) Fit(width int, dispensable ...string) {
	const minText = 8
	for _, name := range dispensable {
		i := slices.IndexFunc(t.heading, func(h string) bool { return strings.TrimPrefix(h, "\t") == name })
		if _, total := t.widths(); total > width && i >= 0 {
			t.removeColumn(i)
		}
	}
	each, total := t.widths()
	text := 0
	for i, h := range t.heading {
		if !strings.HasPrefix(h, "\t") && each[i] > each[text] {
			text = i
		}
	}
	for _, row := range t.Rows {
		if total > width && text < len(row) {
			row[text] = Shorten(row[text], max(each[text]-(total-width), minText))
		}
	}
}

func (t *Table) removeColumn(i int) {
	t.heading = slices.Delete(slices.Clone(t.heading), i, i+1)
	for k, row := range t.Rows {
		if i < len(row) {
			t.Rows[k] = slices.Delete(row, i, i+1)
		}
	}
}

// Write writes the table with an empty line before it.
func (t *Table) Write(w io.Writer) {
	rows := [][]string{make([]string, len(t.heading))}
	width, _ := t.widths()
	right := make([]bool, len(t.heading))
	for i, h := range t.heading {
		rows[0][i], right[i] = strings.CutPrefix(h, "\t")
	}
	rows = append(rows, t.Rows...)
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
			line.WriteString(columnGap + cell)
		}
		fmt.Fprintln(w, strings.TrimRight(line.String(), " "))
	}
}
