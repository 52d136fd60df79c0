package replay

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/engine/bill"
	"sheaf/engine/config"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/view"
	"sheaf/tunnel"
)

// linkOptions holds the flags that describe the gateways and the link between them.
type linkOptions struct {
	path           string
	profile        string
	price, budget  string
	carrier        string
	ipv6           bool
	rtt, keepalive time.Duration
	overhead       int

	flat    bool           // flat is true if --carrier-overhead was given.
	gateway *engine.Config // gateway is the --config file, if any, with profile, price and budget applied.
	// hasSiteBudget is set if that file is a hub's, and its budget for each site has replaced its own.
	hasSiteBudget bool
}

func (o *linkOptions) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVarP(&o.path, "config", "c", "",
		"use the settings of a site's configuration `FILE`, or those that a hub's gives its sites")
	f.Var(cli.Keyword(&o.profile, ""), "profile",
		"profile `NAME` for --window, --ack-wait, --ping-wait and --keepalive: default or metered")
	f.StringVar(&o.price, "price", "", "show costs at this `PRICE`, such as \"4 EUR/GB\"")
	f.StringVar(&o.budget, "budget", "", "compare a 30-day projection with this `BUDGET`, such as \"500 MB/month\"")
	cli.MarkQuantities(f, "budget", "price")
	f.Var(cli.Keyword(&o.carrier, "quic"), "carrier", "transport `NAME`: quic, tls or plain")
	f.BoolVar(&o.ipv6, "ipv6", false, "assume that the transport runs over IPv6")
	f.Var(cli.Duration(&o.rtt, 20*time.Millisecond), "rtt",
		"round-trip time of the link; a longer one allows fewer thin datagrams")
	f.Var(cli.Duration(&o.keepalive, tunnel.DefaultKeepAlive), "keepalive",
		"keepalive interval of an idle transport; 0 disables keepalives")
	f.Var(cli.Size(&o.overhead, 0), "carrier-overhead",
		"replace the transport model with a fixed overhead of `BYTES` per packet of up to 1200 frame bytes")
	for _, other := range []string{"carrier", "ipv6", "rtt", "keepalive"} {
		cmd.MarkFlagsMutuallyExclusive("carrier-overhead", other)
	}
}

// inherit fills in the options that were not given, from a configuration and the profile.
func (o *options) inherit(c *engine.Config) (err error) {
	given := o.given
	o.gateway = c
	o.flat = given("carrier-overhead")
	if given("profile") {
		c.Profile = config.Profile(o.profile)
		err = c.Profile.Check()
	}
	if given("price") && err == nil {
		err = c.Price.UnmarshalText([]byte(o.price))
	}
	if given("budget") && err == nil {
		err = c.Budget.UnmarshalText([]byte(o.budget))
	}
	t := c.Times()
	setUnless(given("window"), &o.window, t.Window)
	setUnless(given("ack-wait"), &o.ackWait, t.AckWait)
	setUnless(given("ping-wait"), &o.pingWait, t.PingWait)
	setUnless(given("keepalive"), &o.keepalive, t.Keepalive)
	setUnless(given("quiet") || !c.Quiet.Set, &o.quiet, c.Quiet.Duration)
	setUnless(given("similarity"), &o.similarity, c.Similarity)
	setUnless(given("compress") || c.Compress == nil, &o.compress, fmt.Sprint(c.Compress))
	setUnless(given("isolate"), &o.isolate, c.Isolate)
	setUnless(given("pad"), &o.pad, c.Pad)
	setUnless(given("protocol"), &o.protocols, c.Bindings())
	setUnless(given("ipv6"), &o.ipv6, slices.ContainsFunc(c.Peers, func(p engine.Peer) bool {
		endpoint, _ := netip.ParseAddrPort(p.Endpoint) // Host names are not resolved.
		return endpoint.Addr().Is6()
	}))
	if len(c.Carrier) > 0 {
		setUnless(given("carrier"), &o.carrier, c.Carrier[0])
	}
	return err
}

// setUnless sets an option, unless it is to be kept.
func setUnless[T any](keep bool, option *T, value T) {
	if !keep {
		*option = value
	}
}

// link validates the link flags. It returns nil if a fixed overhead replaces the link model.
func (o *linkOptions) link() (*replay.Link, error) {
	carrier, err := tunnel.ParseCarrier(o.carrier)
	switch {
	case err != nil:
		return nil, fmt.Errorf("--carrier %q: expected quic, tls or plain", o.carrier)
	case o.rtt < 0 || o.rtt > maxWait:
		return nil, fmt.Errorf("--rtt %v: expected 0 to %v", o.rtt, maxWait)
	case o.keepalive != 0 && (o.keepalive < time.Second || o.keepalive > maxWait):
		return nil, fmt.Errorf("--keepalive %v: expected 1s to %v, or 0", o.keepalive, maxWait)
	case o.overhead < 0 || o.overhead > maxOverhead:
		return nil, fmt.Errorf("--carrier-overhead %d: expected 0 to %d bytes", o.overhead, maxOverhead)
	case o.flat:
		return nil, nil
	}
	c := o.gateway
	return &replay.Link{
		Carrier: carrier, IPv6: o.ipv6, RTT: o.rtt, Keepalive: o.keepalive, Stall: c.StallTime(),
		Datagrams: c.Datagrams == nil || *c.Datagrams, Repeat: c.Repeat.Duration > 0,
	}, nil
}

// price adds costs to a report if they were requested, including the gateway's usage this month.
func (r *runner) price(p result) {
	c := r.opts.gateway
	if c.MonthPath() == "" {
		return
	}
	p.Price(c.Tariff())
	if !p.isTypical() {
		p.Bill.Month = c.Tariff().Of(0)
		p.Bill.MonthPlain = p.Bill.Month
	}
	if r.opts.path == "" {
		return
	}
	if m, err := bill.Read(c.MonthPath(), time.Now()); err == nil {
		p.Bill.SoFar = new(c.Tariff().Of(m.Bytes))
	} else if !errors.Is(err, fs.ErrNotExist) {
		cli.PrintError(r.stderr, fmt.Errorf("cannot read this month's usage: %w", err))
	}
}

// writeBill writes what a capture would cost.
func writeBill(w io.Writer, p *replay.Report, o *options) {
	b := p.Bill
	if b == nil {
		return
	}
	fmt.Fprintf(w, "\n  in packet mode, this capture: %s; without sheaf %s\n",
		view.Priced(b.Link.Bytes, b.Tariff), view.Priced(b.Plain.Bytes, b.Tariff))
	if b.Month.Bytes > 0 {
		fmt.Fprintf(w, "  in packet mode, 30 days, extrapolated from %s: %s; without sheaf %s\n",
			captureLength(p), view.Monthly(b.Month.Bytes, b.Tariff), view.Priced(b.MonthPlain.Bytes, b.Tariff))
	}
	if b.SoFar != nil {
		format := view.Monthly
		if o.hasSiteBudget { // The hub's month has all sites.
			format = view.Priced
		}
		fmt.Fprintf(w, "  the gateway's month so far: %s\n", format(b.SoFar.Bytes, b.Tariff))
	}
}
