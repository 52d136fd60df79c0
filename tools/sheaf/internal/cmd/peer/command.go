// Package peer implements "sheaf peer", which lists a gateway's peers and edits its peer directory.
package peer

import (
	"github.com/spf13/cobra"

	"sheaf/tools/sheaf/internal/cli"
)

// New returns the command with its subcommands.
func New() *cobra.Command {
	var gateway cli.Gateway
	cmd := &cobra.Command{
		Use:   "peer",
		Short: "List, add or remove peers and their subnets",
		Long: `List the peers of a running gateway, or change the files in its peers_dir. Tools such
as git and Ansible may change those files too; the gateway follows the directory.`,
		Example: `  sudo sheaf peer list --sort seen
  sudo sheaf peer add plant-7 --fingerprint FINGERPRINT --allowed 10.1.0.0/16
  sudo sheaf peer remove plant-7`,
		Args: cobra.ArbitraryArgs,
		RunE: cli.NeedSubcommand("list, add, remove, add-subnet or remove-subnet"),
	}
	gateway.AddFlags(cmd.PersistentFlags())
	cmd.AddCommand(newList(&gateway), newAdd(&gateway), newRemove(&gateway),
		newAddSubnet(&gateway), newRemoveSubnet(&gateway))
	return cmd
}
