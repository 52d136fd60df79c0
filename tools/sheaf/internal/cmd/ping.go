package cmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/view"
)

// pingOptions are the options of the subcommand.
type pingOptions struct {
	count    int
	interval time.Duration
	json     bool
}

// NewPing returns the subcommand that measures the round trips to a peer.
func NewPing() *cobra.Command {
	var o pingOptions
	var gateway cli.Gateway
	cmd := &cobra.Command{
		Use:   "ping PEER",
		Short: "Measure the round-trip time to a peer",
		Long: `Ask the running gateway to measure the round-trip time to a peer. The link's time
comes from the transport's ACKs. A lane's time also includes queued frames and
processing in both gateways.

If all times are high, the network is slow. If a lane is much slower than the link,
the cause is a backlog, packet loss or a busy gateway. Each request waits for its
reply, with a timeout that adapts to the link.

The exit code is 0 if every lane replied at least once, 1 if a lane never replied,
and 2 if the peer is unknown or no gateway is running.`,
		Example: `  sudo sheaf ping hub
  sudo sheaf ping hub --count 100 --interval 200ms`,
		RunE: gateway.RunE(func(cmd *cobra.Command, client *engine.Client, args []string) error {
			switch {
			case len(args) != 1:
				return cli.UsageError(cmd, fmt.Errorf("expected the name of one peer, not %d", len(args)))
			case o.count < 1:
				return cli.UsageError(cmd, fmt.Errorf("--count %d: expected 1 or more", o.count))
			case o.interval <= 0:
				return cli.UsageError(cmd, fmt.Errorf("--interval %v: expected more than 0", o.interval))
			}
			ctx, stop := cli.Interruptible(cmd.Context())
			defer stop()
			return o.ping(ctx, client, args[0], cmd.OutOrStdout(), cli.Shell(cmd))
		}),
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.IntVarP(&o.count, "count", "c", 4, "send `N` requests; -c with a file name means --config")
	count := f.Lookup("count")
	count.Value = countOrConfig{count.Value, f}
	f.VarP(cli.Duration(&o.interval, time.Second), "interval", "i", "minimum time between requests")
	f.BoolVar(&o.json, "json", false, "print one line of JSON per request")
	gateway.AddFlags(f)
	return cmd
}

// countOrConfig lets -c take a count, as in ping(8), or a configuration, as in the other commands.
type countOrConfig struct {
	pflag.Value
	flags *pflag.FlagSet
}

func (c countOrConfig) Set(s string) error {
	if _, err := strconv.ParseInt(s, 0, 64); err == nil {
		return c.Value.Set(s)
	}
	if _, err := os.Stat(s); err != nil {
		return fmt.Errorf("expected a whole number or a configuration file: %w", err)
	}
	return c.flags.Set("config", s)
}

// ping asks as often as wanted, or until ctx ends, and sums up.
func (o *pingOptions) ping(
	ctx context.Context, client *engine.Client, peer string, w io.Writer, shell advice.Shell,
) error {
	tick := time.Tick(o.interval)
	trips := roundTrips{of: map[string][]time.Duration{}}
	for {
		p, err := client.Ping(ctx, peer)
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			return err
		}
		if line := trips.add(&p, shell); o.json {
			err = json.NewEncoder(w).Encode(p)
		} else {
			_, err = fmt.Fprintf(w, "%s: %s\n", display.Escape(peer), line)
		}
		if err != nil {
			return fmt.Errorf("writing to standard output: %w", err)
		}
		if trips.asked == o.count {
			break
		}
		select {
		case <-tick:
		case <-ctx.Done():
		}
	}
	if !o.json {
		trips.write(w)
	}
	if trips.asked == 0 ||
		slices.ContainsFunc(trips.last.Lanes, func(l status.LanePing) bool { return trips.of[l.Class] == nil }) {
		return cli.ExitCode(cli.ExitFailing)
	}
	return nil
}

// roundTrips are those measured so far.
type roundTrips struct {
	asked int
	link  []time.Duration
	of    map[string][]time.Duration // lanes, by class
	last  status.Ping
}

// add takes those of a ping, and returns them as a line.
func (r *roundTrips) add(p *status.Ping, shell advice.Shell) string {
	r.asked++
	r.last = *p
	var parts []string
	if p.Carrier == "" {
		parts = append(parts, fmt.Sprintf(`not connected (run "%s" for the reason)`, shell.Here("sheaf doctor")))
	} else if p.Link > 0 {
		r.link = append(r.link, p.Link)
		parts = append(parts, fmt.Sprintf("link (%s) %s", p.Carrier, display.Milliseconds(p.Link)))
	}
	for _, l := range p.Lanes {
		if l.Error != "" {
			parts = append(parts, l.Class+" lane: "+l.Error)
			continue
		}
		r.of[l.Class] = append(r.of[l.Class], l.RTT)
		parts = append(parts, l.Class+" lane "+display.Milliseconds(l.RTT))
	}
	return strings.Join(parts, ", ")
}

// write sums them up.
func (r *roundTrips) write(w io.Writer) {
	t := display.NewTable("", "\tmeasured", "\tmin", "\tmedian", "\tmax")
	row := func(name string, times []time.Duration) {
		n := len(times)
		measured := fmt.Sprintf("%d of %d", n, r.asked)
		if n == 0 {
			t.Add(name, measured, "-", "-", "-")
			return
		}
		slices.Sort(times)
		t.Add(name, measured, display.Milliseconds(times[0]),
			display.Milliseconds((times[(n-1)/2]+times[n/2])/2), display.Milliseconds(times[n-1]))
	}
	row("link", r.link)
	for _, l := range r.last.Lanes {
		row(l.Class+" lane", r.of[l.Class])
	}
	t.Write(w)
	view.WriteAbout(w, r.last.About)
}
