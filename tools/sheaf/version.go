package main

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"sheaf/engine/version"
)

// newVersion returns the subcommand that says which build this is.
func newVersion() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print version, commit and Go version",
		Long: `version says which build this program is: its version, the commit and the Go that
it was built from, for which system, and with which build tags.`,
		Example: `  sheaf version`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if asJSON {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(version.Get())
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), "sheaf", version.Get())
			return err
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print a JSON object")
	return cmd
}
