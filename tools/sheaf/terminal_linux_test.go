package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tunnel"
)

// A terminalOutput collects what a command writes to a terminal.
type terminalOutput struct {
	strings.Builder
	terminal *os.File
}

func (o *terminalOutput) Fd() uintptr { return o.terminal.Fd() }

// atTerminal returns a command's output on a terminal of the given width.
func atTerminal(t *testing.T, width int, args ...string) string {
	t.Helper()
	out := &terminalOutput{terminal: clitest.Terminal(t, "")}
	clitest.Must(t, unix.IoctlSetWinsize(int(out.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: uint16(width)}))
	if code := run(args, nil, out, t.Output()); code != cli.ExitOK {
		t.Fatalf("%q: exit code %d", args, code)
	}
	return out.String()
}

func TestTablesFitTheTerminal(t *testing.T) {
	const subnet = "2001:db8:1234:5678:9abc:def0:1234:5600/120"
	p, _ := emptyHub(t)
	for i, allowed := range []string{"10.1.0.0/16", subnet} {
		name := fmt.Sprint(strings.Repeat("pumping-station-", 3), i)
		expectOutput(t, cli.ExitOK, "", "peer", "add", name, "-c", p.Broker, "--fingerprint", tunnel.Fingerprint{1, byte(i)}.String(), "--allowed", allowed)
	}
	started(t, p.Broker)
	for command, wants := range map[string][]string{
		"status":           {"transport", "round trip", "loss", "without sheaf", "ratio"},
		"peer list":        {"last seen", "version", subnet, "without sheaf", "ratio"},
		"peer list --bill": {"last seen", "saved", "cost", "per 30 days", "forecast", "budget"},
		"route list":       {subnet, "peer"},
	} {
		args := append(strings.Fields(command), "-c", p.Broker)
		for _, width := range []int{60, 80, 100} {
			out := atTerminal(t, width, args...)
			for _, want := range wants {
				clitest.WantWords(t, out, want)
			}
			for line := range strings.SplitSeq(out, "\n") {
				isInTable := strings.Contains(strings.TrimSpace(line), "  ")
				if isInTable && utf8.RuneCountInString(line) > width {
					t.Errorf("%s exceeds %d columns:\n%s", command, width, out)
					break
				}
			}
		}
		clitest.WantWords(t, sheaf(t, nil, args...).Stdout, strings.Repeat("pumping-station-", 3)+"0")
	}
}

func TestSentencesFitTheTerminal(t *testing.T) {
	const width = 40
	p, peers := emptyHub(t)
	clitest.Must(t, os.Mkdir(peers, 0o700))
	started(t, p.Broker)
	copied := regexp.MustCompile(`"(sudo )?sheaf [^"]*"|(?m:^ *)(sudo )?sheaf .* -c .*|\S{40,}`)
	for _, command := range []string{"set --local window=7ms", "peer list --bill", "status --verbose"} {
		args := append(strings.Fields(command), "-c", p.Broker)
		piped := sheaf(t, nil, args...).Stdout
		out := atTerminal(t, width, args...)
		for _, part := range copied.FindAllString(piped, -1) {
			if !strings.Contains(out, strings.TrimRight(part, ".:")) {
				t.Errorf("%s breaks %s:\n%s", command, part, out)
			}
		}
		for line := range strings.SplitSeq(out, "\n") {
			canBreak := len(strings.Fields(copied.ReplaceAllString(line, "word"))) > 1
			if utf8.RuneCountInString(line) > width && canBreak {
				t.Errorf("%s exceeds %d columns: %s", command, width, line)
			}
		}
	}
}

func TestPurgeFitsTheTerminal(t *testing.T) {
	const width = 30
	p, _ := emptyHub(t)
	out := atTerminal(t, width, "down", "--purge", "--yes", "-c", p.Broker)
	clitest.WantWords(t, out, "Removed the gateway")
	for line := range strings.SplitSeq(out, "\n") {
		canBreak := len(strings.Fields(line)) > 1 && !strings.HasPrefix(line, "    sudo ")
		if utf8.RuneCountInString(line) > width && canBreak {
			t.Errorf("got a line that exceeds %d columns: %s", width, line)
		}
	}
}

func TestNoSubcommandIsBroken(t *testing.T) {
	for _, cmd := range newRoot().Commands() {
		line := "sheaf " + cmd.Name() + " -c FILE"
		if got := display.FitProse("try it with: "+line, 1); !strings.Contains(got, line) {
			t.Errorf("package display does not know %q", line)
		}
	}
}
