// Checker sends numbered messages through a broker, with and without the tunnel
// at the same time. It reports the lost, duplicated, corrupted and reordered
// messages on each path.
//
//	go run ./tools/checker -protocol mqtt1 -broker 10.2.0.10 -plain 192.0.2.2:1883 -for 1m
//
// While it runs, unplug a cable or kill a gateway. The exit status is 0 if the
// tunnel kept the protocol's guarantee and broke no more connections than the
// direct path. Without -plain, no connection may break. The status is 1 if that
// check fails, and 2 if it could not run. An interrupt stops publishing early.
// The password comes from CHECKER_PASSWORD. Package [check] describes the
// rules.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"time"

	"sheaf/internal/testbed/check"
	"sheaf/internal/testbed/pubsub"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	context.AfterFunc(ctx, stop) // A second interrupt ends the program.
	switch err := run(ctx, os.Args[1:], os.Stdout); {
	case errors.Is(err, errFaults):
		os.Exit(1)
	case err != nil:
		fmt.Fprintln(os.Stderr, "checker:", err)
		os.Exit(2)
	}
}

var errFaults = errors.New("faults were found")

// options holds the command-line flags.
type options struct {
	check.Config
	broker, plain           string
	publishers, subscribers uint
	length, settle          time.Duration
}

func parse(args []string) (o options, err error) {
	f := flag.NewFlagSet("checker", flag.ExitOnError)
	f.StringVar(&o.Protocol, "protocol", "mqtt1",
		"one of "+strings.Join(slices.Sorted(maps.Keys(check.Protocols)), ", "))
	f.StringVar(&o.broker, "broker", "", "`ADDRESS[:PORT]` of the broker through the tunnel")
	f.StringVar(&o.plain, "plain", "", "`ADDRESS[:PORT]` of the broker without the tunnel, for comparison")
	f.StringVar(&o.User, "user", "", "`name` at the broker; the password is in CHECKER_PASSWORD")
	f.UintVar(&o.publishers, "publishers", 1, "on each way")
	f.UintVar(&o.subscribers, "subscribers", 10, "on each way")
	f.IntVar(&o.Padding, "padding", 0, "random `bytes` in each message, in addition to about 100 bytes of JSON")
	f.DurationVar(&o.Every, "every", 100*time.Millisecond, "time between a publisher's messages")
	f.DurationVar(&o.length, "for", 10*time.Second, "how long messages are sent")
	f.DurationVar(&o.settle, "settle", 30*time.Second, "how long to wait for the last messages")
	_ = f.Parse(args) // Parse exits on an error.
	o.Password = os.Getenv("CHECKER_PASSWORD")
	if o.broker == "" || f.NArg() > 0 {
		return o, errors.New("expected -broker ADDRESS[:PORT] and other flags, see -help")
	}
	return o, nil
}

// start starts a run against the broker at address.
func (o options) start(address string) (*check.Run, error) {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		host, err := netip.ParseAddr(address)
		if err != nil {
			return nil, errors.New("expected an IP address, with or without a port")
		}
		at = netip.AddrPortFrom(host, check.Protocols[o.Protocol].Port)
	}
	one := []pubsub.Caller{{Broker: at, Dial: new(net.Dialer).DialContext}}
	return check.Start(o.Config, check.Way{
		Publishers:  slices.Repeat(one, int(o.publishers)),
		Subscribers: slices.Repeat(one, int(o.subscribers)),
	})
}

func run(ctx context.Context, args []string, out io.Writer) error {
	o, err := parse(args)
	if err != nil {
		return err
	}
	ways := []string{o.broker}
	if o.plain != "" {
		ways = append(ways, o.plain)
	}
	runs := make([]*check.Run, len(ways))
	for i, address := range ways {
		if runs[i], err = o.start(address); err != nil {
			return fmt.Errorf("%s: %w", address, err)
		}
		defer func() {
			if err := runs[i].Close(); err != nil {
				fmt.Fprintln(out, err)
			}
		}()
	}
	select {
	case <-ctx.Done():
	case <-time.After(o.length):
	}
	reports := [2]*check.Report{1: {}}
	var all sync.WaitGroup
	for i, r := range runs {
		all.Go(func() { reports[i] = r.Finish(o.settle) })
	}
	all.Wait()
	for i, address := range ways {
		fmt.Fprintf(out, "%s: %v\n", address, reports[i])
		for _, s := range reports[i].Subscribers {
			if s.Counts != (check.Counts{Received: s.Received}) {
				fmt.Fprintf(out, "  %s: %v\n", s.Name, s.Counts)
			}
		}
	}
	if faults := reports[0].Beyond(reports[1], check.Protocols[o.Protocol].Guarantee); len(faults) > 0 {
		fmt.Fprintf(out, "FAULTS\n  %s\n", strings.Join(faults, "\n  "))
		return errFaults
	}
	fmt.Fprintln(out, "ok")
	return nil
}
