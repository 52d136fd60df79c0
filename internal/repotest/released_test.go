package repotest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// namedPages lists the pages that released programs name in their messages, help, units and example files,
// with the sections that those messages quote. This command finds the candidates of a release:
//
//	git grep 'docs/[a-z/-]*\.md' COMMIT -- ':!*.md' ':!*_test.go'
var namedPages = map[string][]string{
	"adoption.md":          {"VPNs and policy rules"},
	"cloud.md":             {"Other services", "Upstream failures"},
	"commands.md":          nil,
	"configuration.md":     nil,
	"enrolment.md":         nil,
	"existing-fleet.md":    {"A gateway beside the router", "VPNs and policy rules"},
	"getting-started.md":   {"A broker on the hub"},
	"guarantees.md":        nil,
	"hubs.md":              {"Size a hub"},
	"install.md":           nil,
	"kubernetes.md":        nil,
	"lower-the-bill.md":    nil,
	"manual.md":            nil,
	"metrics.md":           nil,
	"monitoring.md":        nil,
	"operations.md":        nil,
	"protocols.md":         nil,
	"replay.md":            nil,
	"rootless.md":          nil,
	"routing.md":           {"DDS and ROS 2", "Userspace mode"},
	"security.md":          nil,
	"set-ups.md":           nil,
	"slow-links.md":        nil,
	"split.md":             {"The slim build"},
	"store-and-forward.md": nil,
	"tls.md":               {"Cipher suites", "Site identities", "Upstream failures"},
	"troubleshooting.md":   nil,
	"tuning.md":            {"CPU", "Memory", "Size a hub"},
	"vm.md":                nil,
	"watching.md":          nil,

	"reference/configuration.md": nil,
	"reference/fleet.md":         nil,
	"reference/guarantees.md":    nil,
	"reference/monitoring.md":    nil,
	"reference/recordings.md":    nil,
	"reference/routing.md":       {"DDS and ROS 2", "Userspace mode"},
	"reference/tuning.md":        {"CPU", "Memory", "Rate limits"},
}

// TestDocsNamedByReleases checks that the reader of an earlier release's message finds the subject that it names,
// on that page or through its row in "Pages that have moved". TestEveryPageIsInstalled checks that the packages
// have these pages too.
func TestDocsNamedByReleases(t *testing.T) {
	_, moved, _ := strings.Cut(read(t, "docs", "reference", "upgrade-steps.md"), "\n## Pages that have moved\n")
	for name, sections := range namedPages {
		text := movedRow(moved, name)
		if page, err := os.ReadFile(filepath.Join("docs", name)); err == nil {
			text = string(page)
		}
		if text == "" {
			t.Errorf("docs/reference/upgrade-steps.md does not say where the subject of %s is", name)
		}
		for _, section := range sections {
			if !strings.Contains(strings.ToLower(text), strings.ToLower(section)) {
				t.Errorf("the manual does not say where the section %q of %s is", section, name)
			}
		}
	}
}

// movedRow returns the row of the table that names a page, or "" if there is none.
func movedRow(table, name string) string {
	for row := range strings.Lines(table) {
		if strings.Contains(row, "`"+name+"`") {
			return row
		}
	}
	return ""
}
