// Longtests lists the tests that -short changes, so that the step test-long repeats no other test of `make test`.
// It runs in the module's root, and prints the arguments of go test for each package that has such tests:
//
//	./pcap -run=^(TestCaptures|TestRoundTrip)$
//
// A test is listed if it refers to [testing.Short] or to a property check, which draws fewer cases with -short,
// either itself or through other declarations of the module. References are resolved by name, without types.
// A namesake can therefore add a test to the list. The tests in files that the build tag short leaves out are listed too.
//
// With -pages, it lists the tests that may read the manual instead, so that `make check-all` repeats only those after a
// change to a page. Such a test reaches a string that names a page or its folder, or that installs the pages.
package main

import (
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

const module = "sheaf"

// shortReaders lists the build tag short, and the functions outside the module that read the flag -short.
var shortReaders = []symbol{shortTag, {"testing", "Short"}, {"pgregory.net/rapid", "Check"}, {"pgregory.net/rapid", "MakeCheck"}}

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)($|[^a-z])`)

func main() {
	pages := flag.Bool("pages", false, "list the tests that may read the manual")
	flag.Parse()
	targets := shortReaders
	if *pages {
		targets = []symbol{manual}
	}
	if err := run(os.Stdout, os.DirFS("."), targets); err != nil {
		fmt.Fprintln(os.Stderr, "longtests:", err)
		os.Exit(1)
	}
}

// run prints the tests that refer to one of the targets.
func run(out io.Writer, root fs.FS, targets []symbol) error {
	g, err := parseModule(root)
	if err != nil {
		return err
	}
	patterns := map[string][]string{}
	for s := range g.dependents(targets) {
		switch {
		case s.name == "TestMain":
			patterns[s.pkg] = append(patterns[s.pkg], ".*")
		case testName.MatchString(s.name):
			patterns[s.pkg] = append(patterns[s.pkg], s.name)
		}
	}
	for _, pkg := range slices.Sorted(maps.Keys(patterns)) {
		slices.Sort(patterns[pkg])
		fmt.Fprintf(out, ".%s -run=^(%s)$\n", strings.TrimPrefix(pkg, module), strings.Join(patterns[pkg], "|"))
	}
	return nil
}
