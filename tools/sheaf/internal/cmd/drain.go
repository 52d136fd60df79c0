package cmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/cli"
)

// NewDrain returns the subcommand that takes a hub out of service.
func NewDrain() *cobra.Command {
	var gateway cli.Gateway
	var undo bool
	cmd := &cobra.Command{
		Use:   "drain",
		Short: "Move this hub's sites to their other hubs",
		Long: `Take a hub out of service without stopping it. The hub disconnects its sites, refuses
new connections from them, and fails its readiness check. Each site moves to another
hub of its group. A site that lists no other hub stays offline until the drain ends.
Peers that have an endpoint in the hub's configuration are not affected.

The command waits up to 30 s for the messages that split mode still holds.

The drain ends with --undo, or when the hub restarts. Sites that have moved stay with
their new hub for as long as it works.`,
		Example: `  sudo sheaf drain
  sudo sheaf drain --undo`,
		Args: cobra.NoArgs,
		RunE: gateway.RunE(func(cmd *cobra.Command, client *engine.Client, _ []string) error {
			if err := client.SetDraining(cmd.Context(), !undo); err != nil {
				return err
			}
			result := "the hub is drained and refuses its sites; to end that, run: " +
				cli.Shell(cmd).Here("sudo sheaf drain --undo")
			if undo {
				result = "the hub is no longer drained"
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), result)
			return err
		}),
	}
	gateway.AddFlags(cmd.Flags())
	cmd.Flags().BoolVar(&undo, "undo", false, "accept sites again")
	return cmd
}
