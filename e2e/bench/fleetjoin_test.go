//go:build linux

package bench

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"sheaf/e2e/internal/lab"
	"sheaf/engine/fleet/enrol"
)

// concurrentJoins is the number of sites that enrol at a time.
const concurrentJoins = 8

type joinArgs struct {
	Token        string
	Dir          string // Dir gets a directory for each site.
	First, Count int    // First is the number of the first site, which selects its WAN address.
}

type joinReport struct {
	Seconds   float64
	Addresses []netip.Addr // Addresses has each site's tunnel address.
}

// joinSites is a role that enrols sites over a link without delay. It does not start their gateways.
func joinSites(args joinArgs) (r joinReport, err error) {
	token, err := enrol.ParseToken(args.Token)
	if err != nil {
		return r, err
	}
	lab.SignalReady()
	r.Addresses = make([]netip.Addr, args.Count)
	joins, ctx := errgroup.WithContext(context.Background())
	joins.SetLimit(concurrentJoins)
	began := time.Now()
	for i := range args.Count {
		joins.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, lab.HangGuard)
			defer cancel()
			grant, _, err := enrol.Join(ctx, enrol.JoinOptions{
				Token:   token,
				Config:  filepath.Join(args.Dir, fmt.Sprint("joined-", args.First+i), "sheaf.toml"),
				Network: &fleetSite{fleet: new(fleet), source: fleetAddress(fleetWANs, 1+args.First+i)},
			})
			if err == nil {
				r.Addresses[i] = grant.Addresses[0]
			}
			return err
		})
	}
	err = joins.Wait()
	r.Seconds = time.Since(began).Seconds()
	return r, err
}
