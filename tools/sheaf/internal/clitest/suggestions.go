package clitest

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// suggestion matches a command for an existing gateway that stands in quotes, after a colon,
	// or indented on a line of its own.
	suggestion = regexp.MustCompile(`(?m)(?:"|: |^ +)(?:sudo )?sheaf (?:bridge|doctor|down|drain|identity|invite|peer|port|reload|rotate-key|route|set|status|up|join --refresh)\b(?: "[^"\n]*"|[^"\n])*`)
	// elsewhere matches the words by which a reader knows that a command is only mentioned, or is for another host.
	elsewhere = regexp.MustCompile(`(?i)\b(?:on|at) (?:the|that|each|its) (?:hub|site|peer|gateway|copy|other)s?\b|run on |# on |unless the hub |\bthere\b[:,)]|" (?:there|printed|command)`)
)

// WantSameGateway checks that each command that a run with -c has suggested for this host names the same file.
// It reads the output as a user does, so it does not rely on what the commands know about their own advice.
func WantSameGateway(t *testing.T, args []string, output string) {
	t.Helper()
	at := slices.Index(args, "-c")
	if at < 0 || at == len(args)-1 || slices.Contains(args, "--json") ||
		slices.Contains([]string{"ping", "bugreport"}, args[0]) {
		return
	}
	for _, span := range suggestion.FindAllStringIndex(output, -1) {
		command := output[span[0]:span[1]]
		// The clause begins in the line before if the command has a line of its own.
		start := strings.LastIndexAny(strings.TrimRight(output[:span[0]], "\n"), ";\n") + 1
		end := span[1] + strings.IndexAny(output[span[1]:]+"\n", ";\n")
		clause := output[start:end]
		isComment := strings.HasPrefix(clause, "#")
		namesFile := strings.Contains(command, " -c ") && strings.Contains(command, filepath.Base(args[at+1]))
		if !isComment && !elsewhere.MatchString(clause) && !namesFile {
			t.Errorf("sheaf %q suggests a command without -c: %s", args, clause)
		}
	}
}
