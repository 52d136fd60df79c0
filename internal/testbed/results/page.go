package results

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// marker matches the line before a table that quotes data files. The paths are relative to the page.
var marker = regexp.MustCompile(`^<!-- from (\S+\.csv(?: \S+\.csv)*) -->$`)

// Fill returns the text of a page in which every marked table has the figures of its data file. A
// row or a right-aligned column that the file does not have is an error.
func Fill(page string) (string, error) {
	text, err := os.ReadFile(page)
	if err != nil {
		return "", err
	}
	lines := strings.Split(string(text), "\n")
	for i, line := range lines {
		m := marker.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		end := i + 1
		for end < len(lines) && strings.HasPrefix(lines[end], "|") {
			end++
		}
		data, err := readJoined(filepath.Dir(page), strings.Fields(m[1]))
		if err == nil {
			err = data.fill(lines[i+1 : end])
		}
		if err != nil {
			return "", fmt.Errorf("%s:%d: %s: %w", page, i+1, m[1], err)
		}
	}
	return strings.Join(lines, "\n"), nil
}

// readJoined reads data files into one table. Of two figures for the same cell, the first one counts.
func readJoined(dir string, paths []string) (*Table, error) {
	joined := &Table{}
	for _, path := range paths {
		t, err := Read(filepath.Join(dir, path))
		if err != nil {
			return nil, err
		}
		for at, text := range t.cells {
			joined.Set(at.row, at.column, cmp.Or(joined.Get(at.row, at.column), text))
		}
	}
	return joined, nil
}

// fill rewrites the lines of a Markdown table in place.
func (t *Table) fill(lines []string) error {
	if len(lines) < 3 {
		return errors.New("no table with a row follows")
	}
	columns := splitCells(lines[0])
	alignments := splitCells(lines[1])
	for i := 2; i < len(lines); i++ {
		cells := splitCells(lines[i])
		if len(cells) != len(columns) || len(alignments) != len(columns) {
			return fmt.Errorf("the heading has %d cells, unlike %q or the line below the heading",
				len(columns), lines[i])
		}
		if !slices.Contains(t.rows, cells[0]) {
			return fmt.Errorf("there is no row %q", cells[0])
		}
		for j := 1; j < len(cells); j++ {
			if !strings.HasSuffix(alignments[j], ":") {
				continue
			}
			if !slices.Contains(t.columns, columns[j]) {
				return fmt.Errorf("there is no column %q", columns[j])
			}
			cells[j] = t.Get(cells[0], columns[j])
		}
		lines[i] = joinCells(cells)
	}
	return nil
}

func splitCells(line string) []string {
	cells := strings.Split(strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(line), "|"), "|"), "|")
	for i := range cells {
		cells[i] = strings.TrimSpace(cells[i])
	}
	return cells
}

func joinCells(cells []string) string { return "| " + strings.Join(cells, " | ") + " |" }
