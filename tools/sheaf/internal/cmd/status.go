package cmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/view"
)

// watchInterval is how often --watch requests the status.
const watchInterval = time.Second

// statusOptions are the options of the subcommand.
type statusOptions struct {
	json, watch bool
	view.Options
}

// NewStatus returns the subcommand that shows what a running gateway does.
func NewStatus() *cobra.Command {
	var o statusOptions
	var gateway cli.Gateway
	cmd := &cobra.Command{
		Use:   "status [PEER...]",
		Short: "Show the state and savings of a running gateway",
		Long: `Show whether each peer is up, its transport, round-trip time and loss, the bytes with
and without sheaf, and any warnings. For a peer that is down, show the reason and the
time of the next attempt. Several peers appear as a table; name a PEER to see only it.

A ratio compares the original IP packets ("without sheaf") with the tunnel's IP packets
("with sheaf"), including transport headers, ACKs and keepalives. Tunnel set-up is
shown separately. The ratio of a topic includes its share of this overhead, but not
the ACKs that hosts send in reply.

--verbose adds tables by direction, lane, message type, topic and device. The
lanes cover what this gateway sent; ask the other gateway for the opposite direction.
--top, --sort and --events imply --verbose.

Topics are listed as received from the peer and sent to it. ACKs and keepalives belong
to no topic, and undecrypted TLS hides its topics. Devices are listed by their
addresses, with the bytes that they would take without sheaf.

Advice appears when a setting would have saved a fifth of the link's bytes in the last
one or two hours. It needs at least five minutes of traffic. Its savings are estimates,
which are too low for short connections.

If a table is wider than the terminal, its long cells wrap and its remaining columns
continue below it. In a pipe or a file, each row stays on one line.`,
		Example: `  sheaf status
  sheaf status --watch
  sheaf status --verbose plant-7
  sheaf status --top 25 --sort link
  sheaf status --json | jq '.peers[] | {name, up, rtt_ns}'`,
		PreRun: cli.WrapProse,
		RunE: gateway.RunE(func(cmd *cobra.Command, client *engine.Client, peers []string) error {
			o.Peers = peers
			o.Shell = cli.Shell(cmd)
			given := cmd.Flags().Changed
			if !given("verbose") {
				o.Verbose = given("top") || given("sort") || given("events")
			}
			if !given("events") {
				o.Topics = o.Top
			}
			if err := o.Check(); err != nil {
				return cli.UsageError(cmd, err)
			}
			ctx, stop := cli.Interruptible(cmd.Context())
			defer stop()
			return showStatus(ctx, client, &o, cmd.OutOrStdout(), cmd.ErrOrStderr())
		}),
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.BoolVarP(&o.Verbose, "verbose", "v", false, "add the detailed tables")
	f.BoolVar(&o.json, "json", false, "print a JSON object; with --watch, one line per second")
	f.BoolVar(&o.watch, "watch", false, "refresh every second and show current rates, until interrupted")
	f.IntVar(&o.Top, "top", 10, "show at most `N` rows of peers, guests, topics and devices")
	f.Var(cli.Keyword(&o.Sort, "in"), "sort", "sort tables by `KEY`: "+display.OrList(view.SortKeys))
	f.IntVar(&o.Topics, "events", 0, "show at most `N` rows of topics (default: the value of --top)")
	gateway.AddFlags(f)
	return cmd
}

// showStatus shows the status once, or every second until ctx ends.
func showStatus(ctx context.Context, client *engine.Client, o *statusOptions, stdout, stderr io.Writer) error {
	to := display.NewScreen(stdout)
	var before *engine.Status
	lost := false
	isBrief := !o.json && !o.Verbose
	selection := status.Selection{Peers: o.Peers, OmitUnusedLanes: isBrief, OmitTopics: isBrief}
	for tick := time.Tick(watchInterval); ; {
		s, err := client.SelectStatus(ctx, selection)
		switch {
		case err == nil:
			if err := o.CheckPeers(&s); err != nil {
				return err
			}
			if before != nil && !before.Since.Equal(s.Since) {
				before = nil
			}
			if err := o.show(to, &s, before); err != nil {
				return fmt.Errorf("writing the status to standard output: %w", err)
			}
			before = &s
			lost = false
		case ctx.Err() != nil:
			return nil
		case before == nil:
			return err
		case !lost: // a gateway that is restarted comes back: the watch goes on
			cli.PrintError(stderr, cli.Explain(err))
			lost = true
		}
		if !o.watch {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick:
		}
	}
}

// show writes one status.
func (o *statusOptions) show(to *display.Screen, s, before *engine.Status) error {
	b := display.NewBuffer(display.Width(to))
	if o.json {
		s.Peers = o.SelectPeers(s)
		enc := json.NewEncoder(b)
		if !o.watch {
			enc.SetIndent("", "  ")
		}
		if err := enc.Encode(s); err != nil {
			return err
		}
		_, err := b.WriteTo(to)
		return err
	}

	view.WriteStatus(b, s, before, &o.Options)
	text := display.FitProse(b.String(), display.Width(to))
	if o.watch {
		return to.Redraw(text)
	}
	_, err := io.WriteString(to, text)
	return err
}
