package enrol

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tools/sheaf/internal/hostsetup"
)

func TestInitAsksInATerminal(t *testing.T) {
	for _, c := range []struct {
		flags, answer string
		asks, metered bool
	}{{"", "y", true, true}, {"", "no", true, false}, {"--yes", "y", false, false}, {"--metered", "n", false, true}} {
		h := newTestHost(t)
		for _, asks := range []bool{c.asks, false} { // A repeated command takes the answer from the file.
			root := &cobra.Command{Use: "sheaf"}
			root.AddCommand(newCommands(func() *hostsetup.Host { return h.Host }, nil)...)
			var out strings.Builder
			args := append(strings.Fields("init --broker "+c.flags), "-c", h.DefaultConfig())
			code := cli.Execute(root, args, clitest.Terminal(t, c.answer+"\nn\nn\n"), &out, &out)
			if code != cli.ExitOK || strings.Contains(out.String(), "billed by volume") != asks || h.isMetered() != c.metered {
				t.Errorf("%+v: exit code %d, and metered is %v:\n%s", c, code, h.isMetered(), &out)
			}
		}
	}
}
