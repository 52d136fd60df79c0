// Skips prints one line for each reason why tests were skipped. The checks have gotestsum run it after the tests,
// because gotestsum's own summary takes three lines for each of several hundred skipped tests.
//
//	Skipped for 2 reasons:
//	  end to end, needs root and real brokers: make e2e (28 tests)
//	  needs root for a network namespace: operation not permitted (3 tests)
//
// It reads the output of go test -json from the file that GOTESTSUM_JSONFILE names.
package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"gotest.tools/gotestsum/testjson"
)

func main() {
	if err := run(os.Stdout, os.Getenv("GOTESTSUM_JSONFILE")); err != nil {
		fmt.Fprintln(os.Stderr, "skips:", err)
		os.Exit(1)
	}
}

// run prints each reason once, with the number of tests and subtests that gave it.
// The most frequent reason comes first.
func run(out io.Writer, path string) error {
	events, err := os.Open(path)
	if err != nil {
		return err
	}
	defer events.Close()
	execution, err := testjson.ScanTestOutput(testjson.ScanConfig{Stdout: events})
	if err != nil {
		return err
	}
	skipped := map[string]int{}
	for _, test := range execution.Skipped() {
		skipped[lastMessage(execution.OutputLines(test))]++
	}
	if len(skipped) == 0 {
		return nil
	}
	reasons := slices.SortedFunc(maps.Keys(skipped), func(a, b string) int {
		return cmp.Or(skipped[b]-skipped[a], strings.Compare(a, b))
	})
	fmt.Fprintf(out, "Skipped for %s:\n", count(len(reasons), "reason"))
	for _, reason := range reasons {
		fmt.Fprintf(out, "  %s (%s)\n", reason, count(skipped[reason], "test"))
	}
	return nil
}

// logged matches the first line of a logged message, and captures the text after its position.
var logged = regexp.MustCompile(`^ *[\w.-]+\.go:\d+: (.*)`)

// lastMessage returns the last message in a test's output as one line.
func lastMessage(output []string) string {
	last := ""
	for _, line := range output {
		switch m := logged.FindStringSubmatch(line); {
		case m != nil:
			last = m[1]
		case last != "" && strings.HasPrefix(line, "        "): // The message continues.
			last += " " + strings.TrimSpace(line)
		}
	}
	return cmp.Or(strings.TrimSpace(last), "for no reason given")
}

// count returns a number followed by a noun, in the singular or the plural.
func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
