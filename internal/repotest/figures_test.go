package repotest

import (
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sheaf/internal/testbed/results"
)

var writeFigures = flag.Bool("figures", false, "copy the figures in docs/data into the tables that quote them")

// TestDocsFigures checks that the tables which quote a data file show its figures.
func TestDocsFigures(t *testing.T) {
	checkHeadlines(t)

	for _, path := range pages(t) {
		filled, err := results.Fill(path)
		if err == nil && *writeFigures {
			err = os.WriteFile(path, []byte(filled), 0o644)
		}
		if err != nil {
			t.Error(err)
		} else if diff := cmp.Diff(filled, read(t, path)); diff != "" {
			t.Errorf("%s is stale; run make generate WHAT=figures (-data +page):\n%s", path, diff)
		}
	}
}

// TestDocsReadmeBills checks that the README promises only measured bills. Each must stand in a table whose
// figures TestDocsFigures compares with a data file, because nothing would refresh a figure elsewhere.
func TestDocsReadmeBills(t *testing.T) {
	var (
		quotedTable = regexp.MustCompile(`(?m)^<!-- from .* -->\n.*\n(.*)\n((?:\|.*\n)+)`)
		allQuoted   = regexp.MustCompile(`^\|---\|(--:\|)+$`)
		emptyCell   = regexp.MustCompile(`\| +\|`)
		bill        = regexp.MustCompile(`[kMG]B\b|\d ?(%|x\b|times\b)`)
	)
	page := prose(t, "README.md")
	tables := quotedTable.FindAllStringSubmatch(page, -1)
	if len(tables) == 0 {
		t.Error("the README quotes no bills")
	}
	for _, table := range tables {
		if !allQuoted.MatchString(table[1]) || emptyCell.MatchString(table[2]) {
			t.Errorf("this table has a cell that was not measured:\n%s", table[0])
		}
	}
	for line := range strings.Lines(quotedTable.ReplaceAllString(page, "")) {
		if bill.MatchString(line) {
			t.Errorf("this figure does not come from docs/data: %s", line)
		}
	}
}
