package repotest

import (
	"strings"
	"testing"
)

// namedPages lists the pages that released programs name in their messages, help, units and example files,
// with the sections that those messages quote. This command finds the candidates of a release:
//
//	git grep 'docs/[a-z-]*\.md' COMMIT -- ':!*.md' ':!*_test.go'
var namedPages = map[string][]string{
	"adoption.md":          {"VPNs and policy rules"},
	"cloud.md":             {"Other services", "Upstream failures"},
	"configuration.md":     nil,
	"enrolment.md":         nil,
	"existing-fleet.md":    {"A gateway beside the router"},
	"getting-started.md":   nil,
	"guarantees.md":        nil,
	"hubs.md":              nil,
	"install.md":           nil,
	"lower-the-bill.md":    nil,
	"monitoring.md":        nil,
	"operations.md":        nil,
	"replay.md":            nil,
	"rootless.md":          nil,
	"routing.md":           {"DDS and ROS 2", "Userspace mode"},
	"set-ups.md":           nil,
	"split.md":             {"The slim build"},
	"store-and-forward.md": nil,
	"tls.md":               {"Cipher suites", "Site identities", "Upstream failures"},
	"troubleshooting.md":   nil,
	"tuning.md":            {"CPU", "Memory", "Size a hub"},
	"vm.md":                nil,
}

// removedPages lists the other pages that releases name. Release 0.7.0 already lacked them.
var removedPages = []string{"commands.md", "kubernetes.md", "manual.md", "metrics.md", "protocols.md", "security.md", "slow-links.md", "watching.md"}

// TestDocsNamedByReleases checks that the reader of an earlier release's message finds the subject that it names.
// TestEveryPageIsInstalled checks that the packages have these pages too.
func TestDocsNamedByReleases(t *testing.T) {
	for name, sections := range namedPages {
		page := strings.ToLower(read(t, "docs", name))
		for _, section := range sections {
			if !strings.Contains(page, strings.ToLower(section)) {
				t.Errorf("docs/%s neither has the section %q nor says where it is", name, section)
			}
		}
	}
	_, moved, _ := strings.Cut(read(t, "docs", "upgrading.md"), "\n## Pages that have moved\n")
	for _, name := range removedPages {
		if !strings.Contains(moved, "`"+name+"`") {
			t.Errorf("docs/upgrading.md does not say where the subject of %s is", name)
		}
	}
}
