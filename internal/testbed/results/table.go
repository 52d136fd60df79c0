// Package results stores the figures of the benchmarks, and copies them into the documentation.
//
// Each benchmark fills a Table and publishes it to a CSV file in docs/data. A Markdown page quotes
// such a file by putting a comment on the line before a table:
//
//	<!-- from data/sites.csv -->
//	| MB a month | remark | plain |
//	|---|---|--:|
//	| One sensor | QoS 1 | 25.4 |
//
// The author of the page chooses the rows and the columns by writing their names. Fill writes the
// cells of the right-aligned columns, and leaves the rest alone. A comment that names several files,
// separated by spaces, joins their rows by name.
package results

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A Table holds figures by the names of their row and column. Rows and columns keep the order in
// which they were first set. The zero value is empty.
type Table struct {
	rows, columns []string
	cells         map[position]string
}

type position struct{ row, column string }

// Set stores the text of a cell.
func (t *Table) Set(row, column, text string) {
	if t.cells == nil {
		t.cells = map[position]string{}
	}
	if !slices.Contains(t.rows, row) {
		t.rows = append(t.rows, row)
	}
	if !slices.Contains(t.columns, column) {
		t.columns = append(t.columns, column)
	}
	t.cells[position{row, column}] = text
}

// Get returns the text of a cell, which is empty if it was never set.
func (t *Table) Get(row, column string) string { return t.cells[position{row, column}] }

// Figure formats a measured value with three significant digits, and at most two decimals.
func Figure(v float64) string {
	switch size := max(v, -v); {
	case size < 9.995:
		return fmt.Sprintf("%.2f", v)
	case size < 99.95:
		return fmt.Sprintf("%.1f", v)
	}
	return fmt.Sprintf("%.0f", v)
}

// records returns the heading and the rows. Each row begins with its name.
func (t *Table) records() [][]string {
	all := [][]string{append([]string{"name"}, t.columns...)}
	for _, row := range t.rows {
		record := []string{row}
		for _, column := range t.columns {
			record = append(record, t.Get(row, column))
		}
		all = append(all, record)
	}
	return all
}

// String formats the table as Markdown.
func (t *Table) String() string {
	var b strings.Builder
	for i, record := range t.records() {
		b.WriteString(joinCells(record) + "\n")
		if i == 0 {
			b.WriteString("|---|" + strings.Repeat("--:|", len(t.columns)) + "\n")
		}
	}
	return b.String()
}

// CSV formats the table as a data file.
func (t *Table) CSV() []byte {
	var b bytes.Buffer
	_ = csv.NewWriter(&b).WriteAll(t.records()) // Writing to a bytes.Buffer cannot fail.
	return b.Bytes()
}

// Read reads a data file.
func Read(path string) (*Table, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	records, err := csv.NewReader(bytes.NewReader(text)).ReadAll()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	t := &Table{}
	for i := 1; i < len(records); i++ {
		for j := 1; j < len(records[i]); j++ {
			t.Set(records[i][0], records[0][j], records[i][j])
		}
	}
	return t, nil
}

// Publish stores t in data/NAME.csv beside a page. It refreshes the tables of that page, and of the
// pages with the same name one folder below. Each row is marked with the commit and the machine, and
// replaces the whole row of that name. Other rows stay, so that a part of a benchmark can be repeated.
func (t *Table) Publish(page, name string) error {
	path := filepath.Join(filepath.Dir(page), "data", name+".csv")
	stored, err := Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		stored = &Table{}
		err = os.MkdirAll(filepath.Dir(path), 0o755)
	}
	if err != nil {
		return err
	}
	stored.replaceRows(t, commit(), Machine())
	if err := os.WriteFile(path, stored.CSV(), 0o644); err != nil {
		return err
	}
	below, err := filepath.Glob(filepath.Join(filepath.Dir(page), "*", filepath.Base(page)))
	if err != nil {
		return err
	}
	for _, path := range append(below, page) {
		if err := refresh(path); err != nil {
			return err
		}
	}
	return nil
}

// refresh rewrites the tables of a page from their data files.
func refresh(page string) error {
	text, err := Fill(page)
	if err != nil {
		return err
	}
	return os.WriteFile(page, []byte(text), 0o644)
}

// replaceRows copies the rows of from into t. The commit and the machine become the last columns,
// and columns that no row uses any more are dropped.
func (t *Table) replaceRows(from *Table, commit, machine string) {
	for _, row := range from.rows {
		for _, column := range t.columns {
			delete(t.cells, position{row, column})
		}
		for _, column := range from.columns {
			t.Set(row, column, from.Get(row, column))
		}
		t.Set(row, "commit", commit)
		t.Set(row, "machine", machine)
	}
	t.columns = append(slices.DeleteFunc(t.columns, func(column string) bool {
		used := slices.ContainsFunc(t.rows, func(row string) bool { return t.Get(row, column) != "" })
		return (!used && !slices.Contains(from.columns, column)) || column == "commit" || column == "machine"
	}), "commit", "machine")
}
