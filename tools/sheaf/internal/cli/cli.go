// Package cli holds what the subcommands share: exit codes, error reporting and loading the
// configuration.
package cli

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
)

// The exit codes.
const (
	ExitOK        = 0
	ExitDifferent = 1 // a packet came out different
	ExitFailing   = 1 // doctor found what keeps the gateway from working
	ExitUnusable  = 2 // the command line or a file
)

// A ExitCode is an exit code for which everything has been said.
type ExitCode int

// Error returns the code.
func (s ExitCode) Error() string { return fmt.Sprintf("exit code %d", int(s)) }

// PrintError reports an error.
func PrintError(stderr io.Writer, err error) { fmt.Fprintf(stderr, "sheaf: %v\n", err) }

// UsageError adds to an error where to find help.
func UsageError(cmd *cobra.Command, err error) error {
	return fmt.Errorf("%w; see '%s --help'", err, cmd.CommandPath())
}

// Execute runs a command line, prints its error if there is one, and returns the exit code.
func Execute(root *cobra.Command, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetFlagErrorFunc(UsageError)
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := root.Execute()
	var code ExitCode
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &code):
		return int(code)
	}
	PrintError(stderr, err)
	return ExitUnusable
}
