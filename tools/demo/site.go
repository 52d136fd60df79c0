package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
)

// The ordinary site has so many devices, and each sends a message at this interval.
const (
	siteDevices  = 5
	siteInterval = 2 * time.Second
)

// siteModes are the ways in which the site is carried. Packet mode is first.
var siteModes = [...]struct{ name, split string }{
	{"packet mode", ""},
	{"split mode", "[split]"},
	{fmt.Sprintf("split mode, %v window", siteInterval), fmt.Sprintf("[split]\nwindow = %q", siteInterval)},
}

// siteFigures holds the result of each of the siteModes.
type siteFigures [len(siteModes)]Figures

// startSite runs the ordinary site in all modes at once. The function that it returns waits for the results.
func startSite(ctx context.Context, length time.Duration) (wait func() (siteFigures, error)) {
	var figures siteFigures
	var errs [len(siteModes)]error
	var all sync.WaitGroup
	for i, mode := range siteModes {
		all.Go(func() {
			var err error
			figures[i], err = Run(ctx, Config{
				Subscribers: 1,
				Publishers:  siteDevices,
				Interval:    siteInterval,
				For:         length,
				Site:        true,
				Split:       mode.split,
			})
			if err != nil && !errors.Is(err, context.Canceled) { // An interruption during set-up leaves no figures.
				errs[i] = fmt.Errorf("the site in %s: %w", mode.name, err)
			}
		})
	}
	return func() (siteFigures, error) {
		all.Wait()
		return figures, errors.Join(errs[:]...)
	}
}

// printSite prints the bytes per message of each mode. The packets that entered the tunnel in packet
// mode are those that would cross the link without sheaf.
func printSite(w io.Writer, figures siteFigures) {
	packet := figures[0]
	if packet.Delivered == 0 {
		return
	}
	fmt.Fprintf(w,
		"\nMeanwhile, an ordinary site: %d devices, each with one small message every %v\nat QoS 0, and no fan-out\n\n",
		siteDevices, siteInterval)
	fmt.Fprintf(w, "  %-22s  messages  bytes each   ratio\n", "")
	plain := quotient(packet.Plain, packet.Delivered)
	row := func(name string, bytes, messages uint64) {
		if each := quotient(bytes, messages); each > 0 {
			fmt.Fprintf(w, "  %-22s  %8d  %10.1f  %5.1fx\n", name, messages, each, plain/each)
		}
	}
	row("without sheaf", packet.Plain, packet.Delivered)
	for i, f := range figures {
		row(siteModes[i].name, f.Crossed, f.Delivered)
	}
	fmt.Fprintln(w, "\nSet-up is not included. Longer windows save more: see docs/lower-the-bill.md.")
}
