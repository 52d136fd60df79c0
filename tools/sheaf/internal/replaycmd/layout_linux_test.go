package replaycmd

import (
	"os"
	"strings"
	"testing"
	"unicode/utf8"

	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestTerminalGetsTheBriefReport(t *testing.T) {
	terminal, err := os.Open("/dev/ptmx")
	if err != nil {
		t.Skipf("no terminal to be had: %v", err)
	}
	defer terminal.Close()
	log := strings.ReplaceAll(sensorLog(1, 10, 1), "plant-1", strings.Repeat("long-name-", 9))
	show := func(flags ...string) string {
		out := &posing{as: terminal}
		if code := cli.Execute(newRoot(), append([]string{"replay", "-"}, flags...), strings.NewReader(log), out, t.Output()); code != cli.ExitOK {
			t.Fatalf("%q: exit code %d", flags, code)
		}
		return out.String()
	}
	for want, flags := range map[string][]string{"compared with": {"--compare"}, "most expensive": {"--sites", "topic:2"}} {
		report := show(append(flags, "--price", "4 EUR/MB", "--budget", "1 MB")...)
		clitest.WantWords(t, report, "Verdict: ", want)
		for line := range strings.SplitSeq(report, "\n") {
			if utf8.RuneCountInString(line) > briefWidth || strings.Contains(line, "by topic") {
				t.Errorf("%q: the report has the line %q", flags, line)
			}
		}
	}
	if got, want := show("--verbose"), replayText(t, log); got != want || !strings.Contains(got, "by topic") {
		t.Errorf("with --verbose:\n%s\nthrough a pipe:\n%s", got, want)
	}
}
