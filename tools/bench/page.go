package main

import (
	"fmt"
	"os"
	"strings"
)

// pageHeading begins the benchmark page's table of sizes.
const pageHeading = "| capture | plain | zstd -3 | zstd -19 | sheaf | set-up excluded |\n|---|---:|---:|---:|---:|---:|\n"

// pageRows are the rows of the benchmark page's table.
func pageRows(all []Size) []string {
	var rows []string
	for i := range all {
		cells := all[i].figures()
		cells[3] = "**" + cells[3] + "**"
		rows = append(rows, fmt.Sprintf("| %s | %s |", all[i].Name, strings.Join(cells, " | ")))
	}
	return rows
}

// splitPage returns what is before the rows of the benchmark page's table, those, and what
// is behind them.
func splitPage(page string) (before string, rows []string, behind string, err error) {
	before, behind, found := strings.Cut(page, pageHeading)
	if !found {
		return "", nil, "", fmt.Errorf("no table that begins with\n%s", pageHeading)
	}
	for strings.HasPrefix(behind, "|") {
		row, rest, _ := strings.Cut(behind, "\n")
		rows, behind = append(rows, row), rest
	}
	return before + pageHeading, rows, behind, nil
}

// writePage writes the rows into a file in the place of those that it has.
func writePage(name string, all []Size) error {
	page, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	before, _, behind, err := splitPage(string(page))
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return os.WriteFile(name, []byte(before+strings.Join(pageRows(all), "\n")+"\n"+behind), 0o644)
}
