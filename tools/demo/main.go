package main

import (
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

func main() {
	var cfg Config
	flag.IntVar(&cfg.Subscribers, "subscribers", 100, "subscribers, each gets every message")
	flag.IntVar(&cfg.Publishers, "publishers", 20, "publishers")
	flag.DurationVar(&cfg.Interval, "interval", time.Second, "between two messages of a publisher")
	flag.DurationVar(&cfg.For, "for", 15*time.Second, "how long to publish")
	flag.Parse()
	signal.Ignore(syscall.SIGPIPE) // there is something to tidy up before the end
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := show(ctx, cfg, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

// show runs the demo and prints its figures, until ctx ends or nobody reads them.
func show(ctx context.Context, cfg Config, stdout io.Writer) error {
	if cfg.Subscribers < 1 || cfg.Subscribers > 5000 || cfg.Publishers < 1 || cfg.Publishers > 1000 ||
		cfg.Interval < time.Millisecond || cfg.For < time.Second || cfg.For > time.Hour {
		return errors.New("1 to 5000 subscribers, 1 to 1000 publishers, an interval of 1ms at least, for 1s to 1h")
	}
	fmt.Fprintf(stdout, "%d subscribers, %d publishers -- gateway ~~ QUIC on loopback ~~ gateway -- broker\n\n",
		cfg.Subscribers, cfg.Publishers)
	fmt.Fprintf(stdout, "  time  published  delivered  wrong  a plain link carries  this one carried    less\n")
	ctx, end := context.WithCancel(ctx)
	defer end()
	var last Figures
	cfg.Progress = func(f Figures) {
		_, err := fmt.Fprintf(stdout, "%5.0fs  %9d  %9d  %5d  %18s/s  %14s/s  %5.1fx\n", f.Elapsed.Seconds(), f.Published, f.Delivered, f.Wrong,
			size(float64(f.Plain-last.Plain)), size(float64(f.Crossed-last.Crossed)), quotient(f.Plain-last.Plain, f.Crossed-last.Crossed))
		last = f
		if err != nil { // nobody looks at it any more
			end()
		}
	}
	f, err := Run(ctx, cfg)
	if f.Published > 0 {
		fmt.Fprintf(stdout, "\n%d messages published, %d delivered, %d wrong, in %.1f s\n", f.Published, f.Delivered, f.Wrong, f.Elapsed.Seconds())
		fmt.Fprintf(stdout, "a plain link: %s in %d packets; this one: %s in %d, carrier and connection set-up included: %.1fx less\n",
			size(float64(f.Plain)), f.InPackets, size(float64(f.Crossed)), f.Packets, quotient(f.Plain, f.Crossed))
		if f.Delivered > 0 {
			fmt.Fprintf(stdout, "for each message delivered: %.1f bytes, %.1f on a plain link\n",
				float64(f.Crossed)/float64(f.Delivered), float64(f.Plain)/float64(f.Delivered))
		}
	}
	return err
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
