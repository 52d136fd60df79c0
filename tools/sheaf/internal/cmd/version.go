package cmd

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"sheaf/engine/version"
)

// NewVersion returns the subcommand that says which build this is.
func NewVersion() *cobra.Command {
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
			return printVersion(cmd)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print a JSON object")
	return cmd
}

// AddVersionFlag makes --version print the same as "sheaf version". Cobra's own flag would need a
// template for that, which keeps the linker from dropping unused methods.
func AddVersionFlag(root *cobra.Command) {
	wanted := root.Flags().BoolP("version", "V", false, "print the version")
	root.RunE = func(cmd *cobra.Command, _ []string) error {
		if *wanted {
			return printVersion(cmd)
		}
		return cmd.Help()
	}
}

func printVersion(cmd *cobra.Command) error {
	_, err := fmt.Fprintln(cmd.OutOrStdout(), "sheaf", version.Get())
	return err
}
