package sheaf

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A page names a test as [TestName] or [TestName/subtest], and says at its end in which
// file that is.
var (
	testNamed = regexp.MustCompile(`\[(Test[\w/-]+)\][^:]`)
	testFiled = regexp.MustCompile(`(?m)^\[(Test[\w/-]+)\]: (\S+_test\.go)$`)
)

// TestGuarantees checks that each cell of the table of guarantees names a test.
func TestGuarantees(t *testing.T) {
	table := rows(t, read(t, "docs", "guarantees.md"), "| | connections live | nothing acknowledged lost | never a wrong byte | order | time to move again | who else notices |")
	for mishap, cells := range table {
		if len(cells) != 7 {
			t.Errorf("%s has %d cells", mishap, len(cells))
		}
		for _, cell := range cells[1:] {
			if !testNamed.MatchString(cell + " ") {
				t.Errorf("%s: %q names no test", mishap, cell)
			}
		}
	}
}

// TestPromisesHaveTheirTests holds that the tests which the pages of promises name are there.
func TestPromisesHaveTheirTests(t *testing.T) {
	for dir, name := range map[string]string{"docs": "guarantees.md", ".": "SECURITY.md"} {
		page := read(t, dir, name)
		named, filed := map[string]bool{}, map[string]bool{}
		for _, m := range testNamed.FindAllStringSubmatch(page, -1) {
			named[m[1]] = true
		}
		for _, m := range testFiled.FindAllStringSubmatch(page, -1) {
			filed[m[1]] = true
			test, subtest, _ := strings.Cut(m[1], "/")
			code := read(t, dir, m[2])
			if !strings.Contains(code, "\nfunc "+test+"(t *testing.T)") || subtest != "" && !strings.Contains(code, `"`+subtest+`"`) {
				t.Errorf("%s: %s is not in %s", name, m[1], m[2])
			}
		}
		if diff := cmp.Diff(named, filed); diff != "" || len(named) == 0 {
			t.Errorf("%s: tests that are named (-), and whose files are told (+):\n%s", name, diff)
		}
	}
}
