// Sheaf is a tunnel that reduces the bandwidth of pub-sub traffic on slow or metered links. This package only
// assembles the commands, which are in internal/cmd and the packages below it.
package main

import (
	"io"
	"os"

	"github.com/spf13/cobra"

	"sheaf/internal/base/controlpath"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/cmd"
	"sheaf/tools/sheaf/internal/cmd/bridge"
	"sheaf/tools/sheaf/internal/cmd/enrol"
	"sheaf/tools/sheaf/internal/cmd/peer"
	"sheaf/tools/sheaf/internal/cmd/port"
	"sheaf/tools/sheaf/internal/cmd/replay"
	"sheaf/tools/sheaf/internal/cmd/rotate"
	"sheaf/tools/sheaf/internal/cmd/set"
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

A gateway's configuration is ` + controlpath.DefaultFile() + `, unless -c or the variable
SHEAF_CONFIG names another file.`,
	}
	// The first three groups follow the manual's guide.
	addGroup(root, "Find out whether it helps", replay.New(), replay.NewInspect(), cmd.NewDemo())
	addGroup(root, "Set up a hub and its sites", append(enrol.New(cmd.RunGateway), cmd.NewUp())...)
	addGroup(root, "Watch the sites and lower the bill", cmd.NewStatus(),
		peer.New(), set.New(), bridge.New(), cmd.NewDoctor())
	addGroup(root, "Maintain a gateway", cmd.NewReload(), cmd.NewDrain(),
		rotate.New(), cmd.NewIdentity(), cmd.NewDown(bridge.PlanRemoval))
	addGroup(root, "Configure by hand", cmd.NewKeygen(), cmd.NewRoute(), port.New(machine.Machine{}))
	help := addGroup(root, "Diagnose and get help", cmd.NewPing(), cmd.NewBugreport(), cmd.NewVersion(), cmd.NewMan())
	root.SetHelpCommandGroupID(help)
	root.SetCompletionCommandGroupID(help)
	cmd.AddVersionFlag(root)
	return root
}

// addGroup adds commands that the help lists under one title, and returns the group's ID.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) string {
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, command := range commands {
		command.GroupID = title
	}
	root.AddCommand(commands...)
	return title
}
