// Sheaf is a tunnel that reduces the bandwidth of pub-sub traffic on slow or metered links. Each
// subcommand is defined in a file named after it, here or in a package below internal.
// docs/commands.md lists the commands, and --help describes each.
package main

import (
	"io"
	"os"

	"github.com/spf13/cobra"

	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/enrolcmd"
	"sheaf/tools/sheaf/internal/peercmd"
	"sheaf/tools/sheaf/internal/replaycmd"
	"sheaf/tools/sheaf/internal/rotatecmd"
	"sheaf/tools/sheaf/internal/setcmd"
)

func main() {
	os.Exit(run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

// run runs the command line and returns the exit code.
func run(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return cli.Execute(newRoot(), args, stdin, stdout, stderr)
}

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:   "sheaf",
		Short: "A tunnel that reduces the bandwidth of pub-sub traffic",
		Long: `sheaf is a tunnel that reduces the bandwidth of MQTT, NATS, AMQP and other pub-sub
traffic on slow or metered links. One gateway merges similar packets and the other
rebuilds them byte for byte, so clients and brokers need no changes.`,
	}
	root.AddCommand(newUp(), newDown(), newReload(), newDrain(), newStatus(), newRoute(), newPort(), newDoctor(), newKeygen(), replaycmd.New())
	root.AddCommand(newPing(), newBugreport(), newDemo(), newVersion(), newMan())
	root.AddCommand(enrolcmd.New(runGateway)...)
	root.AddCommand(peercmd.New(), setcmd.New(), rotatecmd.New())
	addVersionFlag(root)
	return root
}
