package peer

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/config/tabledir"
	"sheaf/internal/base/usertext"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
)

// notConfirmed ends the message about a change that no running gateway has confirmed.
const notConfirmed = "No gateway answered; one that uses this directory applies the change by itself."

// otherHubsNote follows the removal of a site that has several hubs.
const otherHubsNote = "The site can still connect to the other hubs. " +
	"Unless they share this peer directory, run on each: sudo sheaf peer remove %s\n"

func newAdd(gateway *cli.Gateway) *cobra.Command {
	var p engine.Peer
	var allowed cli.PrefixList
	cmd := &cobra.Command{
		Use: "add NAME", Short: "Write a peer's file and apply it",
		Long: `Write NAME.toml to the peer directory, and make a running gateway apply it. The flags
are the keys of a [[peer]] table. If the peer conflicts with another, or its file exists
with other settings, nothing changes. Adding the same peer again succeeds.

DDS and OPC UA send their own addresses, so they need a setting under --map: see
docs/reference/routing.md.

To add a site without copying its fingerprint, use "sheaf invite" instead.`,
		Example: `  sudo sheaf peer add plant-7 --fingerprint FINGERPRINT --allowed 10.1.0.0/16 --reach 10.2.0.0/24`,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) != 1:
				return cli.UsageError(cmd, fmt.Errorf("expected one name, not %d", len(args)))
			case len(p.Fingerprint) == 0 || len(allowed) == 0:
				return cli.UsageError(cmd, errors.New("a peer needs --fingerprint and --allowed"))
			}
			p.Name = args[0]
			for _, prefix := range allowed {
				p.Allowed = append(p.Allowed, config.Prefix{Prefix: prefix})
			}
			cfg, client, err := gateway.Open()
			if err != nil {
				return err
			}
			if !cmd.Flags().Changed("reach") {
				p.Reach = defaultReach(cfg, &p)
			}
			applied, err := engine.SavePeer(cmd.Context(), cfg, client, &p)
			if err != nil {
				return cli.Explain(err)
			}
			if err := report(cmd, "Added", p.Name, applied); err != nil {
				return err
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), "It may send to:", describeReach(p.Reach))
			return err
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringSliceVar((*[]string)(&p.Fingerprint), "fingerprint", nil, "`FINGERPRINT` of the peer's key")
	f.Var(&allowed, "allowed", "`PREFIX` of one of the peer's subnets; may be repeated")
	f.StringVar(&p.Endpoint, "endpoint", "", "connect to the peer at `HOST:PORT` (default: wait for it)")
	f.StringSliceVar(&p.Reach, "reach", nil,
		"`DESTINATIONS` that the peer may send to (default: reach in [enrol], or else local)")
	f.StringToStringVar(&p.Map, "map", nil, "translate a subnet of the peer to an allowed prefix, as `SUBNET=PREFIX`")
	f.StringVar(&p.Group, "group", "", "`NAME` of the group of hubs that the peer belongs to")
	f.TextVar(&p.Budget, "budget", p.Budget, "the peer's monthly `BUDGET`, such as \"500 MB\"")
	f.TextVar(&p.Price, "price", p.Price, "`PRICE` on the peer's bill, such as \"4 EUR/GB\"")
	cli.MarkQuantities(f, "budget", "price")
	return cmd
}

// defaultReach returns the reach that an invited site would get, so that the peer's file names it. A peer that exists
// with the default reach keeps that, so that a script can still repeat its command.
func defaultReach(cfg *engine.Config, p *engine.Peer) []string {
	local := []string{"local"}
	if existing := savedPeer(cfg, p.Name); existing != nil && (existing.Reach == nil || slices.Equal(existing.Reach, local)) {
		return existing.Reach
	}
	if cfg.Enrol != nil && cfg.Enrol.Reach != nil {
		return cfg.Enrol.Reach
	}
	return local
}

// describeReach lists a peer's destinations. It spells out local, which is wider than its name suggests.
func describeReach(reach []string) string {
	const local = "local (the networks behind this gateway, which in TUN mode include all private addresses)"
	if reach == nil {
		return local
	}
	words := slices.Clone(reach)
	for i, word := range words {
		if usertext.Keyword(word) == "local" {
			words[i] = local
		}
	}
	return cmp.Or(strings.Join(words, ", "), "nothing but replies")
}

// savedPeer returns the peer that a file in the peer directory defines, or nil if there is no valid file.
func savedPeer(cfg *engine.Config, name string) *engine.Peer {
	if cfg.PeersDir == "" || tabledir.CheckName(name) != nil {
		return nil
	}
	text, _ := config.ReadPeerFile(tabledir.Path(cfg.PeersDir, name)) // An empty text is not valid.
	p, err := config.ParsePeer(name, text)
	if err != nil {
		return nil
	}
	return p
}

func newRemove(gateway *cli.Gateway) *cobra.Command {
	return &cobra.Command{
		Use: "remove NAME...", Aliases: []string{"del", "rm"}, Short: "Delete a peer's file and disconnect it",
		Long: `Delete the file of each named peer. A running gateway disconnects the peer at once,
refuses its key and deletes its routes. Other peers are not disturbed. Packets for its
subnets are refused for a day; see "sheaf route refused". Its identities at the broker
are deleted too. A site with several hubs can still use any hub that has kept its file.`,
		Example:           `  sudo sheaf peer remove plant-7`,
		ValidArgsFunction: gateway.CompletePeers,
		RunE: func(cmd *cobra.Command, names []string) error {
			if len(names) == 0 {
				return cli.UsageError(cmd, errors.New("expected the name of a peer"))
			}
			cfg, client, err := gateway.Open()
			if err != nil {
				return err
			}
			var errs []error
			for _, name := range names { // One misspelt name must not leave the other peers connected.
				hasOtherHubs := setkeys.HasSeveralHubs(cfg, savedPeer(cfg, name))
				applied, err := engine.ForgetPeer(cmd.Context(), cfg, client, name)
				if err == nil {
					err = report(cmd, "Removed", name, applied)
				}
				if err == nil && hasOtherHubs {
					_, err = fmt.Fprintf(cmd.OutOrStdout(), otherHubsNote, display.ShellQuote(name))
				}
				errs = append(errs, cli.Explain(err))
			}
			return errors.Join(errs...)
		},
	}
}

func report(cmd *cobra.Command, verb, name string, applied bool) error {
	line := fmt.Sprintf("%s peer %s.", verb, display.Escape(name))
	if !applied {
		line += " " + notConfirmed
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), line)
	return err
}
