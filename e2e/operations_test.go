//go:build linux

package e2e

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
)

// operationsPage is tested section by section, because each task needs its own set-up and checks.
const operationsPage = "docs/operations.md"

// pageSection returns the text below a heading, up to the next heading of the same or a higher
// level. It returns "" if there is no such heading.
func pageSection(page, heading string) string {
	var text strings.Builder
	level, fenced := 0, false
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, "```") {
			fenced = !fenced
		}
		marks, title, _ := strings.Cut(strings.TrimSpace(line), " ")
		isHeading := !fenced && marks != "" && strings.Trim(marks, "#") == ""
		switch {
		case level == 0 && isHeading && title == heading:
			level = len(marks)
		case level > 0 && isHeading && len(marks) <= level:
			return text.String()
		case level > 0:
			text.WriteString(line)
		}
	}
	return text.String()
}

func TestPageSection(t *testing.T) {
	const inner = "```sh\n# on the hub\nb\n```\n### C\nc\n"
	for heading, want := range map[string]string{"B": inner, "C": "c\n", "D": "d\n", "on the hub": ""} {
		if got := pageSection("# A\na\n## B\n"+inner+"## D\nd\n", heading); got != want {
			t.Errorf("section %s is %q, want %q", heading, got, want)
		}
	}
}

// operationSteps returns the commands of a section of the operations page, including inline ones.
// A test that has to act or check between them passes them to followSteps in parts.
// The heading must be a literal, by which testedSections finds it.
func operationSteps(t *testing.T, heading string) []instruction {
	t.Helper()
	steps := instructions(pageSection(lab.RepositoryFile(t, operationsPage), heading))
	if len(steps) == 0 {
		t.Fatalf("%s has no section %q with commands", operationsPage, heading)
	}
	return steps
}

// testedSections returns the headings that tests pass to operationSteps.
func testedSections(t *testing.T) (headings []string) {
	call := regexp.MustCompile(`operationSteps\(t, "([^"]+)"\)`)
	files, _ := filepath.Glob("*_test.go") // The pattern is valid.
	for _, file := range files {
		for _, m := range call.FindAllStringSubmatch(lab.RepositoryFile(t, "e2e/"+file), -1) {
			headings = append(headings, m[1])
		}
	}
	return headings
}

// This needs no lab, so every commit shows whether it has taken away a test's commands.
func TestTestedSectionsHaveCommands(t *testing.T) {
	for _, heading := range testedSections(t) {
		operationSteps(t, heading)
	}
}

// withoutTestedSections removes the tested sections from the operations page. TestPagesEnrolment
// follows the rest, so every command runs somewhere.
func withoutTestedSections(t *testing.T, page string) string {
	for _, heading := range testedSections(t) {
		page = strings.Replace(page, pageSection(page, heading), "", 1)
	}
	return page
}

// cutSteps splits steps after the first one that contains a text.
func cutSteps(t *testing.T, steps []instruction, text string) (through, rest []instruction) {
	t.Helper()
	i := slices.IndexFunc(steps, func(in instruction) bool { return strings.Contains(in.text, text) })
	if i < 0 {
		t.Fatalf("no step has %q: %q", text, steps)
	}
	return steps[:i+1], steps[i+1:]
}

// followSteps runs commands on the hosts that they name, and returns all their output. The test
// ends at the first one that fails.
func followSteps(t *testing.T, hosts map[string][]*userhost.Host, steps []instruction) (output string) {
	t.Helper()
	for _, in := range steps {
		if hosts[in.on] == nil {
			t.Fatalf("unknown host %q for %q", in.on, in.text)
		}
		for _, h := range hosts[in.on] {
			out := h.Follow(in.text)
			t.Logf("%s$ %.100s\n%.1000s", h.Name, in.text, out)
			if t.Failed() {
				t.FailNow()
			}
			output += out
		}
	}
	return output
}

// invitePlant invites the site of guideNetwork.
var invitePlant = instruction{"sheaf invite plant-7 --subnet 10.1.0.0/16", "the hub"}

// operationsLab returns the hosts of guideNetwork, with the site plant-7 connected to the hub.
// A command that names no host runs on the hub.
func operationsLab(t *testing.T) map[string][]*userhost.Host {
	lab.Parallel(t)
	hosts := guideNetwork(lab.New(t, 0))
	hosts[""] = hosts["the hub"]
	followSteps(t, hosts, []instruction{
		{"install " + lab.Sheaf(t) + " /usr/bin/sheaf", "both gateways"},
		{"sheaf init --endpoint gw.example.net --subnet 10.2.0.0/24 --yes", "the hub"},
		{"sheaf up", "the hub"},
		invitePlant,
		{"sheaf join TOKEN --yes", "the site"},
		{"sheaf up", "the site"},
	})
	return hosts
}
