package display

import (
	"fmt"
	"io"
	"strings"
)

// A table is rows of cells under a heading. A cell is text, or a number if its
// column's heading begins with a tab: those stand at the right.
type table struct {
	heading []string
	Rows    [][]string
}

func NewTable(heading ...string) *table { return &table{heading: heading} }

func (t *table) Add(cells ...string) { t.Rows = append(t.Rows, cells) }

// Write writes the table with an empty line before it.
func (t *table) Write(w io.Writer) {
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
