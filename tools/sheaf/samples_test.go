//go:build !slim

package main

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tools/sheaf/internal/view"
)

var (
	// consoleBlock matches one command and its output in a page.
	consoleBlock = regexp.MustCompile("(?s)```console\n\\$ ([^\n]*)\n(.*?)```\n")
	// figures matches the parts of a line that change with its numbers.
	figures = regexp.MustCompile(`[\d,. ]+([kMG]?B)?`)
)

// TestSampleOutput checks that each console block of the manual shows what its command prints.
// A line with three dots stands for omitted lines.
func TestSampleOutput(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	t.Chdir("../..")
	pages, err := filepath.Glob("docs/*.md")
	clitest.Must(t, err)
	inFolders, err := filepath.Glob("docs/*/*.md")
	clitest.Must(t, err)
	pages = append(pages, inFolders...)
	samples := 0
	for _, path := range append(pages, "README.md") {
		page := clitest.ReadText(t, path)
		if len(consoleBlock.FindAllString(page, -1)) != strings.Count(page, "```console") {
			t.Errorf("%s: a console block does not start with a command", path)
		}
		clitest.GoldenFile(t, path, consoleBlock.ReplaceAllStringFunc(page, func(block string) string {
			samples++
			m := consoleBlock.FindStringSubmatch(block)
			if path == "README.md" && strings.HasPrefix(m[1], "sheaf replay ") {
				return block // It shows a terminal, so TestReadmeExample checks it.
			}
			return "```console\n$ " + m[1] + "\n" + excerpt(sampleOutput(t, m[1]), m[2]) + "```\n"
		}))
	}
	if samples == 0 {
		t.Error("the manual has no samples")
	}
}

// sampleOutput returns the output of a documented command. A status shows a fixed report.
func sampleOutput(t *testing.T, command string) string {
	t.Helper()
	switch {
	case strings.HasPrefix(command, "sheaf replay "), strings.HasPrefix(command, "sheaf inspect "):
		r := sheaf(t, nil, strings.Fields(command)[1:]...)
		if r.Code != 0 {
			t.Fatalf("%s has failed: %s", command, r.Stderr)
		}
		return r.Stdout
	case command == "sudo sheaf status":
		var b strings.Builder
		view.WriteStatus(&b, &engine.Status{Uptime: 13 * time.Second, Peers: []status.Peer{{
			Name: "datacentre", Up: true, Carrier: "quic", Remote: "203.0.113.9:4747", RTT: 7700 * time.Microsecond,
			Sent:  status.Traffic{Packets: 700, Bytes: 69_100, BytesWire: 20_900, Link: status.LinkBytes{Frames: 13_200, Handshakes: 7700}},
			Lanes: []status.Lane{{Class: "messages", Up: true}, {Class: "bulk", Up: true}},
		}}}, nil, &view.Options{Top: 10, Sort: "in"})
		return b.String()
	}
	t.Fatalf("this test cannot produce the output of %q", command)
	return ""
}

// excerpt returns output without the lines that sample omits. The part after an omission starts
// at the line that differs from the sample's only in its numbers.
func excerpt(output, sample string) string {
	lines := slices.Collect(strings.Lines(output))
	parts := regexp.MustCompile(`(?m)^\.\.\.\n`).Split(sample, -1)
	for i, part := range parts {
		if part == "" && len(parts) > 1 {
			continue
		}
		if i > 0 {
			first, _, _ := strings.Cut(part, "\n")
			lines = lines[max(0, slices.IndexFunc(lines, func(line string) bool {
				return figures.ReplaceAllString(line, "") == figures.ReplaceAllString(first+"\n", "")
			})):]
		}
		n := len(lines)
		if i < len(parts)-1 {
			n = min(n, strings.Count(part, "\n"))
		}
		parts[i], lines = strings.Join(lines[:n], ""), lines[n:]
	}
	return strings.Join(parts, "...\n")
}

func TestExcerpt(t *testing.T) {
	const output = "a 1 B\nb 2 B\nc 3 kB\nd 4 B\n"
	for sample, want := range map[string]string{
		"a 1 B\n":              output,
		"a 9 B\n...\n":         "a 1 B\n...\n",
		"...\nc  900 B\n...\n": "...\nc 3 kB\n...\n",
		"a 1 B\n...\nc 3 kB\n": "a 1 B\n...\nc 3 kB\nd 4 B\n",
		"...\ngone\n...\n":     "...\na 1 B\n...\n",
	} {
		if got := excerpt(output, sample); got != want {
			t.Errorf("sample %q: got %q, want %q", sample, got, want)
		}
	}
}
