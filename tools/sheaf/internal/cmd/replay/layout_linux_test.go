package replay

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

// onTerminal returns what replay prints on a terminal of unknown width.
func onTerminal(t *testing.T, input string, args ...string) string {
	t.Helper()
	terminal, err := os.Open("/dev/ptmx")
	if err != nil {
		t.Skipf("no terminal to be had: %v", err)
	}
	defer terminal.Close()
	out := &posing{as: terminal}
	if code := cli.Execute(newRoot(), append([]string{"replay"}, args...), strings.NewReader(input), out, t.Output()); code != cli.ExitOK {
		t.Fatalf("%q: exit code %d", args, code)
	}
	return out.String()
}

// The README shows the output of its example up to the end of the verdict.
func TestReadmeExample(t *testing.T) {
	const capture = "testdata/recorded/mqtt-telemetry-200-qos1.pcap.gz"
	golden, err := filepath.Abs("testdata/terminal.golden")
	clitest.Must(t, err)
	t.Chdir("../../../../..")
	report := onTerminal(t, "", capture)
	clitest.GoldenFile(t, golden, report)
	command := "$ sheaf replay " + capture + "\n"
	before, sample, _ := strings.Cut(clitest.ReadText(t, "README.md"), command)
	_, after, _ := strings.Cut(sample, "```")
	verdict, _, _ := strings.Cut(report, "Assumed:")
	clitest.GoldenFile(t, "README.md", before+command+verdict+"...\n```"+after)
}

func TestTerminalGetsTheBriefReport(t *testing.T) {
	log := strings.ReplaceAll(sensorLog(1, 10, 1), "plant-1", strings.Repeat("long-name-", 9))
	var large string
	for i := range 3 {
		large += fmt.Sprintf(`{"t":%d,"topic":"a","payload":%q}`, 1790000000+i, strings.Repeat("0", 50_000))
	}
	publish := exchange{"192.0.2.2:1999", []byte(clitest.MQTTPublish("plant/7")), nil}
	for _, c := range []struct {
		input, flags, want string
		maxLines           int
	}{
		{log, "--price 4EUR/MB --budget 1MB", "up to 4 s late", 31},
		{sensorLog(1, 10, 1), "--sites topic:2 --events 1", "most expensive", 26},
		{log, captured("telemetry-40.pcap.gz"), "2 files: ", 50},
		{clitest.ReadText(t, wakers), "", "store and forward", 20},
		{adoptCapture(t, "5x10s"), "", "with longer windows as well", 24},
		{large, "", "sheaf would help.", 25},
		{exchangeCapture(t, publish), "", "adopt+=192.0.2.2:1999", 21},
		{exchangeCapture(t, publish), "-c " + meteredHub(t), "add --protocol mqtt@1999", 22},
	} {
		flags := strings.Fields(c.flags)
		report := onTerminal(t, c.input, append(flags, "-")...)
		clitest.WantWords(t, report, "Verdict: ", c.want)
		if strings.Count(report, "\n") > c.maxLines || regexp.MustCompile(`link packets|with sheaf, |(?m)^.{81}`).MatchString(report) {
			t.Errorf("%q: the report is too long or too wide, or has the figures of a table:\n%s", c.flags, report)
		}
		_, verdict, _ := strings.Cut(report, "Verdict: ")
		verdict, _, _ = strings.Cut(verdict, "Next")
		clitest.WantWords(t, replayText(t, c.input, flags...), strings.Join(strings.Fields(verdict), " "))
	}
}

func TestFlagsAddTheTablesOnATerminal(t *testing.T) {
	log := sensorLog(1, 10, 1)
	guests := clitest.TempFile(t, "ports.json", []byte(`[{"name":"vm","addresses":["10.1.0.1"]}]`))
	for _, args := range [][]string{{"-", "--verbose"}, {"-", "--compare"}, {"-", "--split"}, {"-", "--events", "3"}, {"-", "--guests", guests}} {
		if got, want := onTerminal(t, log, args...), replayText(t, log, args[1:]...); got != want || !strings.Contains(got, "by topic") {
			t.Errorf("%q on a terminal:\n%s\nthrough a pipe:\n%s", args, got, want)
		}
	}
}

// Only the text leaves out the table of modes.
func TestTerminalChangesNoOtherOutput(t *testing.T) {
	log := sensorLog(1, 10, 1)
	clitest.WantWords(t, onTerminal(t, log, "-", "--json"), `"split":[{"window_ns":5000000,`)
	if !slim {
		page := filepath.Join(t.TempDir(), "report.html")
		onTerminal(t, log, "-", "--html", page)
		clitest.WantWords(t, clitest.ReadText(t, page), "<td>1m0s")
	}
}

func TestNoVerdictIsWrappedOnce(t *testing.T) {
	report := onTerminal(t, exchangeCapture(t, tlsExchange("192.0.2.2:443", 200, 900)), "-")
	if !strings.Contains(report, "adopt it at one") {
		t.Errorf("got a break after %q, want the line to go on:\n%s", "adopt it", report)
	}
}
