package cmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/engine/control"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/hostsetup"
	"sheaf/tools/sheaf/internal/privilege"
	"sheaf/tools/sheaf/internal/purge"
)

// NewDown returns the subcommand that removes what a gateway leaves behind.
func NewDown(planBridge purge.BridgePlanner) *cobra.Command {
	var path string
	var purges, yes bool
	cmd := &cobra.Command{
		Use:   "down",
		Short: "Remove a stopped gateway's routes, or the whole gateway",
		Long: `A stopped gateway leaves unreachable routes for its peers' subnets, so that their
traffic cannot leave the host unencrypted. This command removes those routes, and
releases the subnets of removed peers. Use it when the host should no longer be a
gateway, and stop the gateway first.

The routes of the host's other gateways stay. That includes the routes that only
another configuration in the same directory needs, even if it has the same key.

--purge removes the whole gateway. It lists what it will do, and asks first. It
stops the gateway, disables its service, and removes its bridge, routes, key,
configuration, sites, bills and other state. It then prints the commands that
undo what you have pasted, such as firewall rules and a broker's listener.

Your own files, symbolic links, and files that another configuration uses stay.
So does a key or CA file that init or join has not written.
If a purge fails, fix the cause and repeat it. A hub's files stay while another
replica is running, so run the command on each replica. The sites' files stay if
the fleet has another named hub, or if you have moved peers_dir elsewhere.`,
		Example: `  sudo systemctl disable --now sheaf && sudo sheaf down
  sudo sheaf down --purge`,
		Args:   cobra.NoArgs,
		PreRun: cli.WrapProse,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if purges {
				return purge.Run(cmd, hostsetup.Local(), planBridge, path, yes)
			}
			if yes {
				return cli.UsageError(cmd, errors.New("--yes needs --purge"))
			}
			cfg, err := cli.LoadConfig(path)
			if err != nil {
				return err
			}
			if cfg.TUN == nil {
				return fmt.Errorf("%s has no [tun] table, so this gateway creates no routes", path)
			}
			socket := cli.ControlPath(cfg)
			_, err = cli.BriefStatus(cmd.Context(), engine.NewClient(socket))
			if !errors.Is(err, control.ErrNotRunning) {
				return fmt.Errorf("a gateway is running at %s, and would restore the routes; %s",
					socket, howToStop(cmd.Context(), path, socket))
			}
			dropped, err := engine.Down(cfg)
			for _, p := range dropped {
				fmt.Fprintf(cmd.OutOrStdout(), "removed the unreachable route for %v\n", p)
			}
			switch {
			case err != nil:
				return fmt.Errorf("%w; run as root", err)
			case len(dropped) == 0:
				fmt.Fprintln(cmd.OutOrStdout(), "no routes to remove")
			}
			return nil
		},
	}
	cli.ConfigFlag(cmd, &path)
	cmd.Flags().BoolVar(&purges, "purge", false, "stop the gateway, and delete its key and other files")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "with --purge, do not ask, even if messages are lost")
	return cmd
}

// howToStop returns the advice for a gateway that is running at a control socket.
func howToStop(ctx context.Context, config, socket string) string {
	host := hostsetup.Local()
	_, pid, err := privilege.ListenerOf(socket)

	switch command := host.StopCommand(ctx, config, pid); {
	case command != "":
		return "stop it first: " + command
	case errors.Is(err, fs.ErrPermission):
		return "to see how to stop it, run: " + host.Command("down", config)
	}
	return "stop it first, or the container that runs it"
}
