// Sheaf is a tunnel that reduces the bandwidth of pub-sub traffic on slow or metered links. Each
// subcommand is defined in a file named after it, here or in a package below internal.
// --help lists the commands, and describes each.
package main

import (
	"io"
	"os"

	"github.com/spf13/cobra"

	"sheaf/tools/sheaf/internal/bridgecmd"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/enrolcmd"
	"sheaf/tools/sheaf/internal/identitycmd"
	"sheaf/tools/sheaf/internal/inspectcmd"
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
traffic on slow or metered links. It runs as a gateway at each end of the link: a hub
near the broker, and a site near the clients. You keep your client and broker software.

Begin with Getting started, in docs/getting-started.md. If your devices already dial
your own broker, docs/existing-fleet.md moves them into the tunnel without a change.
"sheaf help init" describes the other set-ups.

A gateway's configuration is /etc/sheaf/sheaf.toml, unless -c or the variable
SHEAF_CONFIG names another file.`,
	}
	// The first three groups follow the manual's guide.
	addGroup(root, "Find out whether it helps", replaycmd.New(), inspectcmd.New(), newDemo())
	addGroup(root, "Set up a hub and its sites", append(enrolcmd.New(runGateway), newUp())...)
	addGroup(root, "Watch the sites and lower the bill", newStatus(), peercmd.New(), setcmd.New(), bridgecmd.New(), newDoctor())
	addGroup(root, "Maintain a gateway", newReload(), newDrain(), rotatecmd.New(), identitycmd.New(), newDown(bridgecmd.PlanRemoval))
	addGroup(root, "Configure by hand", newKeygen(), newRoute(), newPort())
	help := addGroup(root, "Diagnose and get help", newPing(), newBugreport(), newVersion(), newMan())
	root.SetHelpCommandGroupID(help)
	root.SetCompletionCommandGroupID(help)
	addVersionFlag(root)
	return root
}

// addGroup adds commands that the help lists under one title, and returns the group's ID.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) string {
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, cmd := range commands {
		cmd.GroupID = title
	}
	root.AddCommand(commands...)
	return title
}
