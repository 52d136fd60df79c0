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
		Use:     "version",
		Short:   "Print version, commit and Go version",
		Long:    `Print the version, commit, Go version, target platform and build tags.`,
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
