package enrolcmd

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tools/sheaf/internal/hostsetup"
)

// terminal returns a terminal at which a text has been typed.
func terminal(t *testing.T, typed string) *os.File {
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("this host has no terminals: %v", err)
	}
	t.Cleanup(func() { keyboard.Close() })
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	clitest.Must(t, err, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	f, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	clitest.Must(t, err)
	t.Cleanup(func() { f.Close() })
	_, err = keyboard.WriteString(typed)
	clitest.Must(t, err)
	return f
}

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
			code := cli.Execute(root, args, terminal(t, c.answer+"\nn\nn\n"), &out, &out)
			if code != cli.ExitOK || strings.Contains(out.String(), "billed by volume") != asks || h.isMetered() != c.metered {
				t.Errorf("%+v: exit code %d, and metered is %v:\n%s", c, code, h.isMetered(), &out)
			}
		}
	}
}
