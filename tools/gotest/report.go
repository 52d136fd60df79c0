package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// An event is a line of the output of go test -json. See go doc test2json.
type event struct {
	Action  string
	Package string
	Test    string
	Output  string
}

// A test identifies a test or a subtest.
type test struct{ pkg, name string }

// A report shows events as go test does without -json, and counts skips.
type report struct {
	out     io.Writer
	verbose bool
	said    map[test][]string // said holds the output of the tests that have not ended.
	skipped map[string]int    // skipped counts the skipped tests by reason.
}

func newReport(out io.Writer, verbose bool) *report {
	return &report{out: out, verbose: verbose, said: map[test][]string{}, skipped: map[string]int{}}
}

// read handles all events. It prints any other line unchanged.
func (r *report) read(events io.Reader) error {
	lines := bufio.NewReader(events)
	for {
		line, err := lines.ReadString('\n')
		if line != "" {
			var e event
			if json.Unmarshal([]byte(line), &e) == nil {
				r.take(e)
			} else {
				fmt.Fprint(r.out, line)
			}
		}
		switch err {
		case nil:
		case io.EOF:
			return nil
		default:
			return fmt.Errorf("reading what go test says: %w", err)
		}
	}
}

// take handles an event. Without -v, a test's output is printed only if the test fails.
func (r *report) take(e event) {
	t := test{e.Package, e.Test}
	if e.Test == "" {
		switch e.Action {
		case "output", "build-output":
			if r.verbose || e.Output != "PASS\n" {
				fmt.Fprint(r.out, e.Output)
			}
		case "fail":
			r.showUnended(e.Package)
		}
		return
	}
	switch e.Action {
	case "output":
		r.said[t] = append(r.said[t], e.Output)
		if r.verbose {
			fmt.Fprint(r.out, e.Output)
		}
		return
	case "skip":
		r.skipped[reason(r.said[t])]++
	case "fail":
		r.show(t)
		r.recall(t)
	case "pass":
	default:
		return
	}
	delete(r.said, t)
}

// showUnended prints the output of a package's tests that a panic or a timeout interrupted.
func (r *report) showUnended(pkg string) {
	var unended []test
	for t := range r.said {
		if t.pkg == pkg {
			unended = append(unended, t)
		}
	}
	slices.SortFunc(unended, func(a, b test) int { return strings.Compare(a.name, b.name) })
	for _, t := range unended {
		r.show(t)
		delete(r.said, t)
	}
}

// show prints a test's output, unless -v has already printed it.
func (r *report) show(t test) {
	if r.verbose {
		return
	}
	for _, line := range r.said[t] {
		if !strings.HasPrefix(line, "=== ") {
			fmt.Fprint(r.out, line)
		}
	}
}

// maxRecalled is how many messages of a failed test are repeated.
const maxRecalled = 15

// recall repeats the first line of a failed test's first messages below its result. With -v they
// are mixed with the output of other tests, and often followed by long logs.
func (r *report) recall(t test) {
	if !r.verbose {
		return
	}
	messages := slices.DeleteFunc(slices.Clone(r.said[t]), func(line string) bool { return !logged.MatchString(line) })
	for _, line := range messages[:min(len(messages), maxRecalled)] {
		fmt.Fprintf(r.out, "    %s: %s\n", t.name, strings.TrimSpace(line))
	}
}

// logged matches the first line of a logged message, and captures the text after its position.
var logged = regexp.MustCompile(`^ *[\w.-]+\.go:\d+: (.*)`)

// noReason is reported for a test that skipped without a message.
const noReason = "for no reason given"

// reason returns a test's last message as one line.
func reason(said []string) string {
	last := ""
	for _, line := range said {
		switch m := logged.FindStringSubmatch(strings.TrimRight(line, "\n")); {
		case m != nil:
			last = m[1]
		case last != "" && strings.HasPrefix(line, "        "): // The message continues.
			last += " " + strings.TrimSpace(line)
		}
	}
	if strings.TrimSpace(last) == "" {
		return noReason
	}
	return last
}

// conclude prints each reason for a skip once, with the number of tests and subtests that gave it.
// The most frequent reason comes first.
func (r *report) conclude() {
	if len(r.skipped) == 0 {
		fmt.Fprintln(r.out, "no test skipped")
		return
	}
	reasons := slices.SortedFunc(maps.Keys(r.skipped), func(a, b string) int {
		return cmp.Or(r.skipped[b]-r.skipped[a], strings.Compare(a, b))
	})
	fmt.Fprintf(r.out, "Skipped for %s:\n", count(len(reasons), "reason"))
	for _, reason := range reasons {
		fmt.Fprintf(r.out, "  %s (%s)\n", reason, count(r.skipped[reason], "test"))
	}
}

// count returns a number followed by a noun, in the singular or the plural.
func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
