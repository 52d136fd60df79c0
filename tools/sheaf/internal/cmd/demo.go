package cmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sheaf/tools/sheaf/internal/cli"
)

// demoProgram contains the demo's MQTT broker and clients, which are not linked into a gateway.
const demoProgram = "sheaf-demo"

// NewDemo returns the subcommand that starts demoProgram.
func NewDemo() *cobra.Command {
	var tun bool
	cmd := &cobra.Command{
		Use:   "demo [--tun [-- COMMAND...]]",
		Short: "Show the savings with a local broker, clients and two gateways",
		Long: `demo runs an MQTT broker, its clients and two gateways on loopback, without root.
It compares the bytes with and without the tunnel, for a fan-out and for an
ordinary site in packet mode and split mode. It exits with 1 if a message is lost,
duplicated or changed.

With --tun, it instead runs two gateways with TUN interfaces in private network
namespaces, and the broker at 10.2.0.10:1883 behind the hub. It opens a shell at the
site, or runs the COMMAND there. It then prints the bytes to the standard error, and
exits with the command's code, or with 2 if the set-up failed. This needs Linux, and
sudo only where users may not create user namespaces or open /dev/net/tun. It changes
nothing on the host, and ends every process that was started inside.

Your programs read and write your own files. They see the user as root, but gain no
rights on the host. Under sudo they do run as root, and a container must be privileged.
They reach only the demo's hosts, and not the internet or the ports of your machine.
sheaf's commands select the site's gateway. The configurations and logs are in
/run/sheaf/site and /run/sheaf/hub, which exist only inside the demo.

demo starts the program sheaf-demo, from the directory of sheaf or from PATH.
The slim packages and the container image do not include that program.`,
		Example: `  sheaf demo
  sheaf demo --subscribers 500 --for 30s
  sheaf demo --tun
  sheaf demo --tun -- mosquitto_rr -h 10.2.0.10 -t hello -e hello -m "through the tunnel"`,
		Args: func(cmd *cobra.Command, command []string) error {
			if tun && cmd.Flags().NFlag() > 1 {
				return errors.New("--tun takes no other flag, because your own clients make its traffic")
			}
			if len(command) > 0 && !tun {
				return fmt.Errorf("unexpected argument %q: to run a command, put --tun before it", command[0])
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, command []string) error {
			path, err := findDemo()
			if err != nil {
				return fmt.Errorf(`%s was not found beside sheaf or in PATH: install the full sheaf package, or run "make build" in the source tree and use bin/sheaf`,
					demoProgram)
			}
			if tun {
				return execTUNDemo(path, command)
			}
			var args []string
			cmd.Flags().Visit(func(f *pflag.Flag) { args = append(args, "--"+f.Name+"="+f.Value.String()) })
			return runDemo(path, args)
		},
	}
	f := cmd.Flags()
	f.Int("subscribers", 100, "number of subscribers; each receives every message")
	f.Int("publishers", 20, "number of publishers")
	f.Var(cli.Duration(new(time.Duration), time.Second), "interval", "time between the messages of one publisher")
	f.Var(cli.Duration(new(time.Duration), 15*time.Second), "for", "how long to publish")
	f.BoolVar(&tun, "tun", false, "open a shell, or run the COMMAND, beside a real tunnel in private namespaces")
	f.SetInterspersed(false) // The command keeps its own flags, even without "--".
	return cmd
}

// findDemo prefers the copy that was installed together with this program.
func findDemo() (string, error) {
	if self, err := os.Executable(); err == nil {
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(self), demoProgram)); err == nil {
			return path, nil
		}
		if path, ok := goInstalledDemo(filepath.Dir(self)); ok {
			return path, nil
		}
	}
	return exec.LookPath(demoProgram)
}

// execTUNDemo replaces this process with the demo, so that every signal reaches the demo, including SIGKILL.
func execTUNDemo(path string, command []string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	args := append([]string{path, "--tun", "--sheaf", self, "--"}, command...)
	err = syscall.Exec(path, args, os.Environ())
	return fmt.Errorf("starting %s --tun: %w", path, err)
}

// runDemo runs the demo, forwards signals to it, and returns its exit code.
func runDemo(path string, args []string) error {
	ctx, stop := cli.Interruptible(context.Background())
	defer stop()
	demo := exec.Command(path, args...)
	demo.Stdout, demo.Stderr = os.Stdout, os.Stderr
	if err := demo.Start(); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = demo.Process.Signal(os.Interrupt) })()
	err := demo.Wait()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		return cli.ExitCode(exit.ExitCode())
	}
	return err
}
