//go:build linux

package e2e

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
)

// guides lists the pages whose commands TestPages runs, in order. The first sets up the hosts
// for the others. The packaging tests cover installation, and package vm covers virtual machines.
var guides = []string{
	"docs/reference/routing.md#Manual set-up", "docs/reference/routing.md", "docs/existing-fleet.md#The four ways",
	"docs/reference/tuning.md#Batching", "docs/reference/tuning.md#Memory", operationsPage + "#Monitor the gateways", "docs/reference/monitoring.md",
	"docs/troubleshooting.md", "docs/replay.md#Capture and replay", "docs/replay.md#Devices that use TLS", "docs/replay.md#Message logs",
	"docs/reference/recordings.md#Replay",
}

const (
	startPage = "docs/getting-started.md"
	// These sections have the commands to which other pages link.
	createSection = startPage + "#2. Create the hub"
	inviteSection = startPage + "#3. Invite the site"
	joinSection   = startPage + "#4. Join"

	installSection   = startPage + "#1. Install sheaf"
	demoSection      = startPage + "#Try it on one machine"
	verifySection    = startPage + "#Verify"
	newBrokerSection = startPage + "#A broker on the hub"
	removeSection    = startPage + "#Remove"
)

// separateSections maps a page to its sections that undo or replace other steps, or that need other hosts.
// Their tests name them, and the commands of the whole page leave them out.
var separateSections = map[string][]string{
	startPage:      {"Try it on one machine", "A broker on the hub", "Remove"},
	operationsPage: {"Start and stop a gateway", "Monitor the gateways"},
}

// An instruction is a command on a page.
type instruction struct {
	text string
	on   string // on is the host named by the last "# on ..." line of the block, if any.
}

var (
	// pagePart matches a fenced block with its language, or inline code.
	pagePart = regexp.MustCompile("(?m)^```(.*)\n((?s:.*?))^```$|`([^`]+)`")
	// blockLine matches a command with its here-document or continuation lines.
	blockLine = regexp.MustCompile(`.*<<EOF\n(?s:.*?)\nEOF|(?:.*\\\n)*.+`)
	// invocation distinguishes commands from other inline code by the program's name.
	invocation = regexp.MustCompile(`^(\w+=\S+ )*(sudo|(bin/)?sheaf|make|go|git|ip|tc|ss|nft|iptables|sysctl|systemctl|journalctl|kill|chmod|chown|mkdir|echo|curl|ssh|openssl|tcpdump|tshark|promtool|apt|apt-get|dpkg|docker|kubectl|man|mosquitto_\w+) [^=]`)
	comment    = regexp.MustCompile(` +# .*$`)
)

// instructions returns a page's commands in order: the lines of sh blocks, the lines of console
// blocks that have a prompt, and inline code that starts with a known program. A reference to the help is not a step.
func instructions(page string) (all []instruction) {
	for _, m := range pagePart.FindAllStringSubmatch(page, -1) {
		span := strings.Join(strings.Fields(m[3]), " ")
		if invocation.MatchString(span) && !strings.HasPrefix(span, "sheaf help ") {
			all = append(all, instruction{text: span})
		}
		language, on := m[1], ""
		for _, line := range blockLine.FindAllString(m[2], -1) {
			line, prompt := strings.CutPrefix(line, "$ ")
			if host, ok := strings.CutPrefix(line, "# on "); ok {
				on = host
			} else if language == "sh" || language == "console" && prompt {
				all = append(all, instruction{comment.ReplaceAllString(line, ""), on})
			}
		}
	}
	return all
}

// pagesInstructions returns the commands of the given pages. A path that ends in # and a heading
// selects that section.
func pagesInstructions(t *testing.T, paths ...string) (all []instruction) {
	for _, part := range paths {
		path, heading, isSection := strings.Cut(part, "#")
		page := lab.RepositoryFile(t, path)
		if isSection {
			page = pageSection(page, heading)
		}
		if part == operationsPage {
			page = withoutTestedSections(t, page)
		}
		for _, separate := range separateSections[part] {
			page = strings.Replace(page, pageSection(page, separate), "", 1)
		}
		found := instructions(page)
		if len(found) == 0 {
			t.Errorf("%s has no commands", part)
		}
		all = append(all, found...)
	}
	return all
}

func TestInstructions(t *testing.T) {
	got := instructions("Try `sheaf\nstatus`, not `no secrets` or `sheaf help up`.\n```sh\nfrob \\\n  -x   # why\n```\n```console\n$ make demo\nits output\n```\n" +
		"```toml\n[tun]\nmtu = 1400\n```\n```sh\n# on a client\ntee f <<EOF\na = 1\n\nEOF\n```\n")
	want := []instruction{{"sheaf status", ""}, {"frob \\\n  -x", ""}, {"make demo", ""}, {"tee f <<EOF\na = 1\n\nEOF", "a client"}}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestPagesStaticChecks checks what can be checked without running the commands.
func TestPagesStaticChecks(t *testing.T) {
	all := append(pagesInstructions(t, "README.md"), pagesInstructions(t, guides...)...)
	for text := range userhost.Substitutes {
		if !slices.Contains(all, instruction{text: text}) {
			t.Errorf("no page says %q any more", text)
		}
	}
	version := regexp.MustCompile(`(?m)^go (\S+)`).FindStringSubmatch(lab.RepositoryFile(t, "go.mod"))[1]
	if !strings.Contains(lab.RepositoryFile(t, "README.md"), "Go "+version+" or newer") {
		t.Errorf("README does not ask for Go %s", version)
	}
}
