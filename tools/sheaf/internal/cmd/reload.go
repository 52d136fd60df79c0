package cmd

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
)

// NewReload returns the subcommand that makes a running gateway read its configuration again.
func NewReload() *cobra.Command {
	var gateway cli.Gateway
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "reload",
		Short: "Apply a changed configuration to a running gateway",
		Long: `Make the gateway read the configuration that it was started with, its key and its
peer files again, and report the result. Unchanged peers are not disturbed. A hub's
other replicas reload too, and log their results.

The exit code is 0 if everything is in effect. It is 1 if the peers were reloaded, but
a setting needs a restart or a file could not be applied. It is 2 if the gateway did
not answer, or if the configuration is invalid, in which case nothing has changed.`,
		Example: `  sudo sheaf reload
  sheaf reload -c userspace-clients.toml`,
		Args: cobra.NoArgs,
		RunE: gateway.RunE(func(cmd *cobra.Command, client *engine.Client, _ []string) error {
			result, err := client.Reload(cmd.Context())
			if err != nil {
				return fmt.Errorf("reload failed: %w", err)
			}
			if asJSON {
				err = json.NewEncoder(cmd.OutOrStdout()).Encode(result)
			} else {
				err = printReload(cmd, result)
			}
			if err == nil && len(result.Unapplied) > 0 {
				return cli.ExitCode(cli.ExitFailing)
			}
			return err
		}),
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print a JSON object")
	gateway.AddFlags(cmd.Flags())
	return cmd
}

func printReload(cmd *cobra.Command, r engine.ReloadResult) error {
	for _, warning := range r.Warnings {
		cmd.PrintErrln("sheaf: warning:", display.OneLine(warning))
	}
	outcome := "reloaded"
	for _, reason := range r.Unapplied {
		outcome = "partly reloaded"
		cmd.PrintErrln("sheaf: not applied:", display.OneLine(reason))
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s: %s, %s\n",
		outcome, display.Count(uint64(r.Peers), "peer"), display.Count(uint64(r.Routes), "route"))
	return err
}
