package cmd

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/engine/config/configedit"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
)

// NewRoute returns the subcommand that changes the routes of a running gateway.
func NewRoute() *cobra.Command {
	var gateway cli.Gateway
	cmd := &cobra.Command{
		Use:   "route",
		Short: "List, add or remove the routes of a running gateway",
		Long: `Show or change the subnets of each peer. Packets to a peer's subnet go through the
tunnel, and the peer may send from that subnet. The other gateway needs a matching
route for the return path.`,
		Example: `  sheaf route list
  sheaf route add 10.3.0.0/16 plant-7 --save /etc/sheaf/sheaf.toml
  sheaf route remove 10.3.0.0/16 --save /etc/sheaf/sheaf.toml`,
		Args: cobra.ArbitraryArgs,
		RunE: cli.NeedSubcommand("list, add, remove, refused or release"),
	}
	gateway.AddFlags(cmd.PersistentFlags())
	cmd.AddCommand(newRouteList(&gateway), newRouteAdd(&gateway),
		newRouteRemove(&gateway), newRouteRefused(&gateway), newRouteRelease(&gateway))
	return cmd
}

func newRouteList(gateway *cli.Gateway) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the routes",
		Long: `List each subnet with its peer. A note marks routes that are missing from the host's
routing table or are overridden by another route.`,
		Args: cobra.NoArgs,
		RunE: cli.ListRunE(gateway, &asJSON, (*engine.Client).Routes, listRoutes),
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print a JSON array of prefix, peer and fault")
	return cmd
}

// listRoutes writes a row for each route.
func listRoutes(w io.Writer, routes []status.Route) error {
	t := display.NewTable("subnet", "peer")
	for _, r := range routes {
		peer := r.Peer
		if r.Fault != "" {
			peer += ", but " + r.Fault
		}
		t.Add(r.Prefix.String(), peer)
	}
	_, err := fmt.Fprintln(w, strings.Join(t.Lines(display.Width(w)), "\n"))
	return err
}

func newRouteAdd(gateway *cli.Gateway) *cobra.Command {
	var save string
	cmd := &cobra.Command{
		Use: "add SUBNET PEER", Short: "Route a subnet to a peer",
		Long: `Route a subnet to a peer. Without --save, the route lasts until the gateway stops or
reloads its configuration. The peer's reach list must cover the subnet too.`,
		Args:              subnetArgs(2, 2, "SUBNET PEER, such as 10.3.0.0/16 plant-7"),
		ValidArgsFunction: completePeers(gateway),
		RunE: gateway.RunE(func(cmd *cobra.Command, client *engine.Client, args []string) error {
			p, err := parseSubnet(args[0])
			if err != nil {
				return err
			}
			r := status.Route{Prefix: p, Peer: args[1]}
			if err := client.AddRoute(cmd.Context(), r); err != nil {
				return err
			}
			if save != "" {
				if err := editRouteFile(cmd.Context(), save, r, configedit.AddRoute); err != nil {
					return fmt.Errorf("the route is in use, but was not saved: %w", err)
				}
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%v is routed to %s\n", r.Prefix, display.Escape(r.Peer))
			// Without the status or the site's name, the note is only less specific.
			running, _ := client.SelectStatus(cmd.Context(), status.Selection{Peers: []string{r.Peer}})
			joined, _ := configedit.ReadJoinFacts(gateway.ConfigPath())
			fmt.Fprintln(cmd.ErrOrStderr(), reachNote(r, &running, joined))
			return err
		}),
	}
	cmd.Flags().StringVar(&save, "save", "", "also add the subnet to the peer in this configuration `FILE`")
	_ = cmd.MarkFlagFilename("save", "toml") // fails only for a flag that is not there
	return cmd
}

// reachNote says how to make a peer accept the packets of a new route. A gateway does not know its peer's reach list.
func reachNote(r status.Route, running *engine.Status, joined configedit.JoinFacts) string {
	note := fmt.Sprintf("%s rejects these packets unless its reach list covers them. ", display.Escape(r.Peer))
	hasJoined := joined.Name != "" && joined.Key == configedit.KeyID(running.Fingerprint)
	isDialled := slices.ContainsFunc(running.Peers, func(p status.Peer) bool {
		return p.Name == r.Peer && p.Endpoint != ""
	})
	if !isDialled || (!hasJoined && running.Settings == nil) {
		return note + fmt.Sprintf(
			"If it has a reach key for this gateway, add \"%v\" to that, and run there:\n  sudo sheaf reload",
			r.Prefix)
	}
	site := "NAME"
	if hasJoined {
		site = display.ShellQuote(joined.Name)
	}
	return note + fmt.Sprintf("To permit them, run there:\n  sudo sheaf set --site %s %s",
		site, display.ShellQuote("reach+="+r.Prefix.String()))
}

func newRouteRemove(gateway *cli.Gateway) *cobra.Command {
	var save string
	cmd := &cobra.Command{
		Use: "remove SUBNET [PEER]", Aliases: []string{"del", "rm"}, Short: "Remove the route for a subnet",
		Long: `Remove the route for a subnet. If PEER is given, the route must lead to that peer.
Without --save, a configured route returns when the gateway restarts or reloads its
configuration. The subnet's packets are refused for a day; see "sheaf route refused".`,
		Args:              subnetArgs(1, 2, "SUBNET [PEER], such as 10.3.0.0/16"),
		ValidArgsFunction: completePeers(gateway),
		RunE: gateway.RunE(func(cmd *cobra.Command, client *engine.Client, args []string) error {
			p, err := parseSubnet(args[0])
			if err != nil {
				return err
			}
			routes, err := client.Routes(cmd.Context())
			if err != nil {
				return err
			}
			r := status.Route{Prefix: p}
			for _, have := range routes {
				if have.Prefix == p {
					r.Peer = have.Peer
				}
			}
			switch {
			case r.Peer == "":
				return advice.Errorf(`there is no route for %v; see "%s"`, p, advice.Here("sheaf route list"))
			case len(args) == 2 && args[1] != r.Peer:
				return fmt.Errorf("%v is routed to %s, not to %s", p, display.Escape(r.Peer), display.Escape(args[1]))
			}
			if err := client.DelRoute(cmd.Context(), r); err != nil {
				return err
			}
			if save != "" {
				if err := editRouteFile(cmd.Context(), save, r, configedit.RemoveRoute); err != nil {
					return fmt.Errorf("the route was removed, but the change was not saved: %w", err)
				}
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%v is no longer routed to %s\n", r.Prefix, display.Escape(r.Peer))
			return err
		}),
	}
	cmd.Flags().StringVar(&save, "save", "", "also remove the subnet from the peer in this configuration `FILE`")
	_ = cmd.MarkFlagFilename("save", "toml") // fails only for a flag that is not there
	return cmd
}

// subnetArgs checks the number of arguments.
func subnetArgs(least, most int, want string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < least || len(args) > most {
			return cli.UsageError(cmd, fmt.Errorf("%s given: expected %s",
				display.Count(uint64(len(args)), "argument"), want))
		}
		return nil
	}
}

// parseSubnet parses a prefix, or an address, which is a prefix of its own.
func parseSubnet(s string) (netip.Prefix, error) {
	if a, err := netip.ParseAddr(s); err == nil && a.Zone() == "" {
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	p, err := netip.ParsePrefix(s)
	switch {
	case err != nil:
		return p, fmt.Errorf("%q is not a subnet such as 10.2.0.0/24", s)
	case p != p.Masked():
		return p, fmt.Errorf("%s has host bits set: did you mean %v?", s, p.Masked())
	}
	return p, nil
}

// completePeers completes the second argument with the peers of the gateway.
func completePeers(gateway *cli.Gateway) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) != 1 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return gateway.CompletePeers(cmd, args, prefix)
	}
}

// editRouteFile calls edit while no other command or replica changes the configuration or its peer files.
func editRouteFile(ctx context.Context, path string, r status.Route, edit func(string, status.Route) error) error {
	unlock, err := cli.LockConfig(ctx, path)
	if err != nil {
		return err
	}
	defer unlock()
	return edit(path, r)
}
