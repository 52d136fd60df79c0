package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// codeSetUp is the exit code of -tun if the tunnel could not be set up.
const codeSetUp = 2

func main() {
	var cfg Config
	flag.IntVar(&cfg.Subscribers, "subscribers", 100, "number of subscribers; each receives every message")
	flag.IntVar(&cfg.Publishers, "publishers", 20, "number of publishers")
	flag.DurationVar(&cfg.Interval, "interval", time.Second, "time between a publisher's messages")
	flag.DurationVar(&cfg.For, "for", 15*time.Second, "how long to publish")
	tun := flag.Bool("tun", false, "run a shell, or the command after --, beside a real tunnel in private namespaces")
	sheaf := flag.String("sheaf", "sheaf", "the `program` of the gateways, for -tun")
	flag.Parse()
	if *tun {
		code, err := runTUN(*sheaf, flag.Args())
		if err != nil {
			fmt.Fprintln(os.Stderr, "demo:", err)
		}
		os.Exit(code)
	}
	signal.Ignore(syscall.SIGPIPE) // there is something to tidy up before the end
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := show(ctx, cfg, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

// nextStep ends the output. After "make demo", the user has no program yet.
const nextStep = `
To try your own client through real TUN interfaces on one Linux machine, run
this (in the source tree, "make build" writes bin/sheaf):

    sheaf demo --tun
`

// show runs the demo and prints its figures, until ctx ends or nobody reads them.
func show(ctx context.Context, cfg Config, stdout io.Writer) error {
	if cfg.Subscribers < 1 || cfg.Subscribers > 5000 || cfg.Publishers < 1 || cfg.Publishers > 1000 ||
		cfg.Interval < time.Millisecond || cfg.For < time.Second || cfg.For > time.Hour {
		return errors.New("expected 1 to 5000 subscribers, 1 to 1000 publishers, an interval of at least 1ms and a duration from 1s to 1h")
	}
	fmt.Fprintf(stdout, "%d subscribers and %d publishers use this path:\n\n", cfg.Subscribers, cfg.Publishers)
	fmt.Fprint(stdout, "  clients -- gateway ~~ QUIC on loopback ~~ gateway -- broker\n\n")
	fmt.Fprintf(stdout, "  time  published  delivered  wrong  without sheaf  with sheaf   ratio\n")
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	var last Figures
	cfg.Progress = func(f Figures) {
		f.Crossed = max(f.Crossed, last.Crossed) // Set-up is counted before it reaches the relay.
		_, err := fmt.Fprintf(stdout, "%5.0fs  %9d  %9d  %5d  %11s/s  %8s/s  %5.1fx\n",
			f.Elapsed.Seconds(), f.Published, f.Delivered, f.Wrong,
			size(float64(f.Plain-last.Plain)), size(float64(f.Crossed-last.Crossed)),
			quotient(f.Plain-last.Plain, f.Crossed-last.Crossed))
		last = f
		if err != nil { // nobody looks at it any more
			end(nil)
		}
	}
	site := startSite(ctx, cfg.For)
	f, err := Run(ctx, cfg)
	if err != nil {
		end(errAbandoned)
	}
	if f.Published > 0 {
		fmt.Fprintf(stdout, "\n%d messages published, %d delivered, %d wrong, in %.1f s\n",
			f.Published, f.Delivered, f.Wrong, f.Elapsed.Seconds())
		fmt.Fprintf(stdout,
			"without sheaf: %s in %d packets\nwith sheaf:    %s in %d packets, %.1fx less\ntunnel set-up: %s (not included above)\n",
			size(float64(f.Plain)), f.InPackets, size(float64(f.Crossed)),
			f.Packets, quotient(f.Plain, f.Crossed), size(float64(f.Setup)))
		if f.Delivered > 0 {
			fmt.Fprintf(stdout, "per delivered message: %.1f bytes with sheaf, %.1f without\n",
				float64(f.Crossed)/float64(f.Delivered), float64(f.Plain)/float64(f.Delivered))
		}
	}
	figures, siteErr := site()
	if err == nil && siteErr == nil {
		printSite(stdout, figures)
		fmt.Fprint(stdout, nextStep)
	}
	return cmp.Or(err, siteErr)
}

// size writes a number of bytes.
func size(n float64) string {
	if n < 999_950 {
		return fmt.Sprintf("%.1f kB", n/1e3)
	}
	return fmt.Sprintf("%.1f MB", n/1e6)
}

func quotient(a, b uint64) float64 {
	if b == 0 {
		return 0
	}
	return float64(a) / float64(b)
}
