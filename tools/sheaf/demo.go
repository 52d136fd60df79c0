package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sheaf/tools/sheaf/internal/cli"
)

// demoProgram contains the demo's MQTT broker and clients, which are not linked into a gateway.
const demoProgram = "sheaf-demo"

// newDemo returns the subcommand that starts demoProgram.
func newDemo() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Show the savings with a local broker, clients and two gateways",
		Long: `demo runs an MQTT broker, its clients and two gateways on loopback, without root.
It compares the bytes with and without the tunnel, for a fan-out and for an
ordinary site in packet mode and split mode. It exits with 1 if a message is lost,
duplicated or changed.

It starts the program sheaf-demo, from the directory of sheaf or from PATH.
The slim packages and the container image do not include that program.`,
		Example: "  sheaf demo\n  sheaf demo --subscribers 500 --for 30s",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var args []string
			cmd.Flags().Visit(func(f *pflag.Flag) { args = append(args, "--"+f.Name+"="+f.Value.String()) })
			return runDemo(args)
		},
	}
	f := cmd.Flags()
	f.Int("subscribers", 100, "number of subscribers; each receives every message")
	f.Int("publishers", 20, "number of publishers")
	f.Var(cli.Duration(new(time.Duration), time.Second), "interval", "time between the messages of one publisher")
	f.Var(cli.Duration(new(time.Duration), 15*time.Second), "for", "how long to publish")
	return cmd
}

// findDemo prefers the copy that was installed together with this program.
func findDemo() (string, error) {
	if self, err := os.Executable(); err == nil {
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(self), demoProgram)); err == nil {
			return path, nil
		}
	}
	return exec.LookPath(demoProgram)
}

// runDemo runs the demo, forwards signals to it, and returns its exit code.
func runDemo(args []string) error {
	path, err := findDemo()
	if err != nil {
		return fmt.Errorf(`%s was not found beside sheaf or in PATH: install the full sheaf package, or run "make demo" in the source tree`, demoProgram)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	demo := exec.Command(path, args...)
	demo.Stdout, demo.Stderr = os.Stdout, os.Stderr
	if err := demo.Start(); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = demo.Process.Signal(os.Interrupt) })()
	err = demo.Wait()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		return cli.ExitCode(exit.ExitCode())
	}
	return err
}
