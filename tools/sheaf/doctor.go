package main

import (
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"sheaf/tools/sheaf/internal/doctor"
)

// newDoctor returns the subcommand that looks for what keeps a gateway from
// working.
func newDoctor() *cobra.Command {
	var path string
	var all bool
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check devices, forwarding, routes, keys and peers; how to mend",
		Long: `doctor looks for what keeps a gateway from working on this host, or makes it work
badly, and says for each finding how to mend it. It changes nothing. While no
gateway is running it calls the peers with the gateway's own key, for a few
seconds; otherwise it asks the gateway that is running how they are.

Each line begins with ok, warn or FAIL. Exit codes: 0, there is no FAIL; 1, there
is one; 2, the command line could not be used.`,
		Example: `  sudo sheaf doctor
  sheaf doctor -c userspace-clients.toml`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			_, err := doctor.Run(ctx, doctor.Options{Config: path, All: all}, cmd.OutOrStdout())
			return err
		},
	}
	configFlag(cmd, &path)
	cmd.Flags().BoolVar(&all, "all", false, "list every finding, however many are alike")
	return cmd
}
