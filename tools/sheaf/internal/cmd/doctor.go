package cmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/doctor"
)

// NewDoctor returns the subcommand that diagnoses the host and the configuration.
func NewDoctor() *cobra.Command {
	var o doctor.Options
	cmd := &cobra.Command{
		Use:   "doctor [HOST:PORT]",
		Short: "Check the host, configuration and peers, and suggest fixes",
		Long: `Check the configuration, key, interfaces, routes, firewall and peers, and suggest a
fix for each problem. Nothing is changed.

If a gateway is running, doctor begins with the outcome: whether the clients reach
their servers, use the configured mode, and cost less than without sheaf. For that the
gateway opens a TCP connection to each broker that it knows, and pings CoAP and MQTT-SN
servers over UDP.

Otherwise doctor makes one connection attempt to each peer with the gateway's key. That
can take minutes if the link is very slow; --timeout limits the wait.

With HOST:PORT, the running gateway also opens one TCP connection to that server
through the tunnel, and doctor says where it fails. On the server's own gateway it
connects directly, and checks the reach setting of each peer.

Each finding begins with ok, skip, warn or FAIL. On a terminal, the passed checks of the
host share one line. Doctor ends with the count. If a finding keeps devices out or costs
the saving, "start with" then repeats the likeliest cause.

The exit code is 0 if no check failed, 1 if one did, and 2 if the command line is
invalid. A gateway that is not running gets only a warning. If doctor cannot ask
a running gateway, that is its only finding, and a failure.`,
		Example: `  sudo sheaf doctor
  sudo sheaf doctor 10.2.0.10:1883
  sheaf doctor -c userspace-clients.toml`,
		Args:   cobra.MaximumNArgs(1),
		PreRun: cli.WrapProse,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if len(args) > 0 {
				if o.Server, err = doctor.ParseServer(args[0]); err != nil {
					return cli.UsageError(cmd, err)
				}
			}
			if o.Timeout <= 0 {
				return cli.UsageError(cmd, fmt.Errorf("--timeout %v: expected more than 0", o.Timeout))
			}
			ctx, stop := cli.Interruptible(cmd.Context())
			defer stop()
			_, err = doctor.Run(ctx, o, cmd.OutOrStdout())
			return err
		},
	}
	cli.ConfigFlag(cmd, &o.Config)
	cmd.Flags().BoolVarP(&o.Verbose, "verbose", "v", false, "list the passed checks of the host on a terminal too")
	cmd.Flags().BoolVar(&o.All, "all", false, "list every finding instead of summarising similar ones")
	cmd.Flags().Var(cli.Duration(&o.Timeout, doctor.DefaultTimeout), "timeout",
		"maximum time to wait for DNS and for the peers")
	return cmd
}
