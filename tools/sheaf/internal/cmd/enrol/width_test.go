package enrol

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"sheaf/engine/fleet/enrol"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tools/sheaf/internal/hostsetup"
)

const logRecord = "level=INFO msg=a record that is wider than the terminal\n"

// narrow runs a command line with an output of 30 columns, and returns what it has printed.
func (h *testHost) narrow(line string) string {
	root := &cobra.Command{Use: "sheaf"}
	root.AddCommand(newCommands(func() *hostsetup.Host { return h.Host }, func(cmd *cobra.Command, _ string) error {
		cmd.PrintErr(logRecord)
		return nil
	})...)
	out := display.NewBuffer(30)
	cli.Execute(root, append(strings.Fields(line), "-c", h.DefaultConfig()), strings.NewReader(""), out, out)
	return out.String()
}

func TestTerminalChangesOnlySentences(t *testing.T) {
	h := newTestHost(t)
	const create = "init --subnet 10.2.0.0/24"
	h.sheaf(create, 0)
	piped := h.sheaf(create, 0)
	wrapped := h.narrow(create)
	clitest.WantWords(t, wrapped, strings.Join(strings.Fields(piped), " "))
	for line := range strings.Lines(piped) {
		_, command, _ := strings.Cut(line, "run: ")
		if strings.HasPrefix(line, " ") {
			command = line
		}
		if !strings.Contains(wrapped, command) {
			t.Errorf("%q is broken in:\n%s", command, wrapped)
		}
	}

	token, instructions, _ := strings.Cut(h.narrow("invite plant"), "\n")
	_, err := enrol.ParseToken(token)
	clitest.Must(t, err)
	for line := range strings.SplitSeq(wrapped+instructions+h.narrow("join sheaf1_cut"), "\n") {
		if len(line) > 30 && strings.Index(line, " ") > 0 && !strings.HasPrefix(line, `"`) {
			t.Errorf("the sentence is too wide: %s", line)
		}
	}

	if list := h.narrow("invite --list --json"); !json.Valid([]byte(list)) || strings.Count(list, "\n") != 1 {
		t.Errorf("the JSON is broken: %s", list)
	}
	if out := h.narrow("init --up --broker"); !strings.Contains(out, logRecord) {
		t.Errorf("the log is broken: %s", out)
	}
}
