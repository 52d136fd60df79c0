package cmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
)

func newRouteRefused(gateway *cli.Gateway) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "refused", Short: "List the subnets that are refused although no peer has them",
		Long: `List the subnets without a peer that keep an unreachable route, so that their packets do
not leave unencrypted: those removed within the last day, the enrolment pool, and the
--map ranges of invitations. This needs a [tun] table whose fallback is "refuse".`,
		Args: cobra.NoArgs,
		RunE: cli.ListRunE(gateway, &asJSON, (*engine.Client).RefusedSubnets, writeRefused),
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print a JSON array of prefix, reason, peer and until")
	return cmd
}

func writeRefused(w io.Writer, refused []engine.RefusedSubnet) error {
	if len(refused) == 0 {
		fmt.Fprintln(w, "no subnet without a peer is refused")
		return nil
	}
	t := display.NewTable("subnet", "reason", "until")
	for _, r := range refused {
		reason := string(r.Reason)
		until := "-"
		switch {
		case r.Reason == status.RefusedPool:
			reason = "enrolment pool"
		case r.Reason == status.RefusedMap:
			reason = "--map range"
		case r.Peer != "":
			reason += " from " + r.Peer
		}
		if !r.Until.IsZero() {
			until = r.Until.Local().Format("2006-01-02 15:04 MST")
		}
		t.Add(r.Prefix.String(), reason, until)
	}
	t.Write(w)
	return nil
}

func newRouteRelease(gateway *cli.Gateway) *cobra.Command {
	return &cobra.Command{
		Use: "release SUBNET", Short: "Stop refusing a removed subnet",
		Long: `Delete the unreachable route of a subnet that "sheaf route refused" lists. Its packets then
follow the host's other routes, unencrypted, so first make sure that no server still sends
to it. You need not release a subnet to give it to another peer.`,
		Example: `  sudo sheaf route release 10.3.0.0/16`,
		Args:    subnetArgs(1, 1, "SUBNET, such as 10.3.0.0/16"),
		RunE: gateway.RunE(func(cmd *cobra.Command, client *engine.Client, args []string) error {
			p, err := parseSubnet(args[0])
			if err != nil {
				return err
			}
			if err := client.ReleaseSubnet(cmd.Context(), p); err != nil {
				return err
			}
			out := cmd.OutOrStdout()
			fmt.Fprintf(out, "%v is released\n", p)
			refused, err := client.RefusedSubnets(cmd.Context())
			for _, r := range refused {
				if r.Prefix.Bits() < p.Bits() && r.Prefix.Overlaps(p) {
					fmt.Fprintf(out, "its packets are still refused as part of %v\n", r.Prefix)
				}
			}
			return err
		}),
	}
}
