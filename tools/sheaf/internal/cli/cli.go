// Package cli holds what the subcommands share: exit codes, error reporting and loading the
// configuration.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"sheaf/internal/base/advice"
	"sheaf/internal/base/usertext"
	"sheaf/tools/sheaf/internal/base/display"
)

// These are the exit codes of the command.
const (
	ExitOK        = 0
	ExitDifferent = 1 // A replayed packet differed from the original.
	ExitFailing   = 1 // A check of doctor or replay, a ping or part of a reload failed.
	ExitUnusable  = 2 // The command line or a file was invalid.
)

// An ExitCode is an error that only sets the exit code, because its cause was already printed.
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
// It escapes control characters in everything that the command writes.
func Execute(root *cobra.Command, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	stdout, stderr = display.NewWriter(stdout), display.NewWriter(stderr)
	root.SilenceErrors = true
	root.SilenceUsage = true
	listSwitchesPlainly(root)
	fitHelp(root)
	root.SetFlagErrorFunc(UsageError)
	root.PersistentPreRun = warnOfAmbiguity
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	cmd, err := root.ExecuteC()
	var code ExitCode
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &code):
		return int(code)
	}
	message := Shell(cmd).Text(advice.Of(explainArgs(err, args)))
	PrintError(cmd.ErrOrStderr(), errors.New(message))
	return ExitUnusable
}

// WrapProse is the [cobra.Command.PreRun] of a command whose sentences, including its error, fit the terminal.
func WrapProse(cmd *cobra.Command, _ []string) {
	cmd.SetOut(display.Wrapped(cmd.OutOrStdout()))
	cmd.SetErr(display.Wrapped(cmd.ErrOrStderr()))
}

// explainArgs names a misleading character in the command line. Commands that are copied from a
// document often have one, and the shell then splits them in the wrong places.
func explainArgs(err error, args []string) error {
	for _, arg := range args {
		hint := usertext.Lookalike(arg)
		if hint == "" || strings.Contains(err.Error(), hint) {
			continue
		}
		if _, missing := os.Stat(arg); missing != nil { // The name of an existing file is as intended.
			return fmt.Errorf("%w; in the command line, %s", err, hint)
		}
	}
	return err
}

// NeedSubcommand returns the [cobra.Command.RunE] of a command that only groups the listed subcommands.
func NeedSubcommand(expected string) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return UsageError(cmd, errors.New("expected "+expected))
		}
		return UsageError(cmd, fmt.Errorf("unknown command %q: expected %s", args[0], expected))
	}
}

// Interruptible returns a context that ends on SIGINT, SIGTERM or one of the further signals.
func Interruptible(ctx context.Context, further ...os.Signal) (_ context.Context, stop context.CancelFunc) {
	return signal.NotifyContext(ctx, append(further, os.Interrupt, syscall.SIGTERM)...)
}
