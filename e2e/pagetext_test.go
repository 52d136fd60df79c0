package e2e

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pelletier/go-toml/v2"
)

// An instruction is a command of a page.
type instruction struct {
	text string
	on   string // what the last "# on ..." of its block says; "" where there is none
}

var (
	// pagePart matches a fenced block, an indented one, or a span of code in the text.
	pagePart = regexp.MustCompile("(?m)^```.*\n((?s:.*?))^```$|^\n((?:    .*\n|\n)*    .*\n)|`([^`]+)`")
	// blockLine matches a command with its here-document, or with the lines that continue it.
	blockLine = regexp.MustCompile(`.*<<EOF\n(?s:.*?)\nEOF|(?:.*\\\n)*.+`)
	// invocation matches what begins with a program that pages may name. A block that begins
	// otherwise is still taken for commands; a span is not.
	invocation = regexp.MustCompile(`^(\w+=\S+ )*(sudo|(bin/)?sheaf|make|go|git|ip|tc|ss|nft|iptables|sysctl|systemctl|journalctl|kill|chmod|chown|mkdir|echo|curl|ssh|openssl|tcpdump|tshark|promtool|apt|apt-get|dpkg|docker|kubectl|man|mosquitto_\w+) [^=]`)
	comment    = regexp.MustCompile(` +# .*$`)
)

// figures are how the blocks begin that are neither commands, nor TOML, nor output, which is
// indented further or follows a prompt.
var figures = []string{"TUN device / ", "clients   ", "tools/sheaf   ", "sum(rate("}

// instructions returns the commands of a page in their order.
func instructions(page string) (all []instruction) {
	for _, m := range pagePart.FindAllStringSubmatch(page, -1) {
		if span := strings.Join(strings.Fields(m[3]), " "); invocation.MatchString(span) {
			all = append(all, instruction{text: span})
		}
		block := strings.TrimLeft(m[1]+strings.ReplaceAll("\n"+m[2], "\n    ", "\n"), "\n")
		if slices.ContainsFunc(figures, func(f string) bool { return strings.HasPrefix(block, f) }) {
			continue
		}
		on, prompted := "", false
		for _, line := range blockLine.FindAllString(block, -1) {
			line, prompt := strings.CutPrefix(line, "$ ")
			prompted = prompted || prompt
			if host, ok := strings.CutPrefix(line, "# on "); ok {
				on = host
			} else if prompt || !prompted && line[0] != ' ' && toml.Unmarshal([]byte(line), new(any)) != nil {
				all = append(all, instruction{comment.ReplaceAllString(line, ""), on})
			}
		}
	}
	return all
}

// repositoryFile returns a file by its path from the root of the repository.
func repositoryFile(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile("../" + path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// pagesInstructions returns the commands of README and the manual.
func pagesInstructions(t *testing.T) []instruction {
	return instructions(repositoryFile(t, "README.md") + "\n" + repositoryFile(t, "docs/manual.md"))
}

func TestInstructions(t *testing.T) {
	got := instructions("Try `sheaf\nstatus`, not `no secrets`.\n\n    frob \\\n      -x   # why\n\n    $ make demo\n    its output\n\n" +
		"Or\n\n    [tun]\n    mtu = 1400\n\n      a table\n\n```sh\n# on a client\ntee f <<EOF\na = 1\n\nEOF\n```\n")
	want := []instruction{{"sheaf status", ""}, {"frob \\\n  -x", ""}, {"make demo", ""}, {"tee f <<EOF\na = 1\n\nEOF", "a client"}}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// What can be said of the pages without running them.
func TestPagesAreKnown(t *testing.T) {
	all := pagesInstructions(t)
	for _, in := range all {
		if !invocation.MatchString(in.text) {
			t.Errorf("%q is no command that is known: add its program to invocation, or its block to figures", in.text)
		}
	}
	for text := range notLiterally {
		if !slices.Contains(all, instruction{text: text}) {
			t.Errorf("no page says %q any more", text)
		}
	}
	version := regexp.MustCompile(`(?m)^go (\S+)`).FindStringSubmatch(repositoryFile(t, "go.mod"))[1]
	if !strings.Contains(repositoryFile(t, "README.md"), "Go "+version+" or newer") {
		t.Errorf("README does not ask for Go %s", version)
	}
}
