// Package enrol implements sheaf init, sheaf invite and sheaf join.
package enrol

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"sheaf/internal/base/system"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/hostsetup"
)

// A Runner runs the gateway of a configuration file, as "sheaf up" does.
type Runner func(cmd *cobra.Command, config string) error

// New returns the three subcommands.
func New(up Runner) []*cobra.Command { return newCommands(hostsetup.Local, up) }

func newCommands(host func() *hostsetup.Host, up Runner) []*cobra.Command {
	runGateway := func(cmd *cobra.Command, config string) error {
		// Each record of the gateway's log stays on one line.
		cmd.SetOut(display.Unwrapped(cmd.OutOrStdout()))
		cmd.SetErr(display.Unwrapped(cmd.ErrOrStderr()))
		return up(cmd, config)
	}
	return []*cobra.Command{newInit(host, runGateway), newInvite(host), newJoin(host, runGateway)}
}

// A target is the host and the configuration file that a command works on.
type target struct {
	host   *hostsetup.Host
	config string
}

// bind adds the --config flag to a command, and makes it fill in the target before it runs.
func (t *target) bind(cmd *cobra.Command, host func() *hostsetup.Host, run func(*cobra.Command, []string) error) {
	cmd.Flags().SortFlags = false
	cmd.Flags().StringVarP(&t.config, "config", "c", cli.DefaultConfig(), "configuration `FILE`")
	cmd.PreRun = cli.WrapProse
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		t.host = host()
		if t.config, err = filepath.Abs(t.config); err != nil {
			return err
		}
		return run(cmd, args)
	}
}

func (t *target) hasConfig() bool {
	_, err := os.Stat(t.config)
	return err == nil
}

func (t *target) reportConfig(w io.Writer, created bool) {
	if created {
		fmt.Fprintf(w, "Wrote %s. The key is in the same directory.\n", t.config)
	} else {
		fmt.Fprintf(w, "%s was written earlier and is unchanged.\n", t.config)
	}
}

// suggestRootless adds the remedies to a permission error of a command whose flag selects userspace mode.
func suggestRootless(err error, hasFlag bool, flag string) error {
	const ownFile = "name a file in a directory of your own with -c"
	switch {
	case !errors.Is(err, fs.ErrPermission) || os.Geteuid() == 0:
		return err
	case system.IsWindows:
		return fmt.Errorf("%w; %s", err, ownFile)
	case hasFlag:
		return fmt.Errorf("%w; %s, or run as root", err, ownFile)
	}
	return fmt.Errorf("%w; run as root, or add %s and %s", err, flag, ownFile)
}

const yesUsage = "enable forwarding and the service without asking"

// consent returns the function that answers offers. Without a terminal, or if --yes was given
// with either value, the flag is the answer.
func consent(cmd *cobra.Command, yes bool) func(question string) bool {
	if cmd.Flags().Changed("yes") || !cli.IsTerminal(cmd.InOrStdin()) {
		return func(string) bool { return yes }
	}
	return cli.Prompt(cmd.InOrStdin(), cmd.ErrOrStderr(), cli.DefaultYes)
}
