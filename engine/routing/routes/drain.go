package routes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/routing/peers"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// drainRetry is how long a site that finds no other hub waits before it asks again.
const drainRetry = 5 * time.Second

// Drainer keeps the sites away from a hub that is drained or unhealthy. A site is a peer without an
// endpoint. Peers that this gateway dials have no other hub to go to, and are left alone.
type Drainer struct {
	peers *peers.Set
	log   *slog.Logger
	// check is nil without a [health] table.
	check *healthCheck

	// mu guards the fields below.
	mu       sync.Mutex
	draining bool
	// checked is true once the health check has a verdict, and unhealthy is that verdict.
	checked   bool
	unhealthy error
}

// NewDrainer returns a Drainer whose health check uses the given network, or the host's if it is nil.
func NewDrainer(cfg *config.Health, network tunnel.Network, set *peers.Set, log *slog.Logger) *Drainer {
	d := &Drainer{peers: set, log: log}
	if cfg == nil {
		return d
	}
	d.check = &healthCheck{Targets: cfg.Connect, Dial: func(ctx context.Context, address string) (io.Closer, error) {
		if network != nil {
			const defaultMSS = 536 // The check sends no data (RFC 9293 section 3.7.1).
			return network.DialTCP(ctx, address, defaultMSS)
		}
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}}
	d.check.Interval, d.check.Timeout = config.HealthTimes(cfg)
	return d
}

// Watch runs the health check until ctx ends.
func (d *Drainer) Watch(ctx context.Context) {
	if d.check != nil {
		d.check.Run(ctx, d.setHealth)
	}
}

func (d *Drainer) setHealth(err error) {
	d.mu.Lock()
	d.checked = true
	d.unhealthy = err
	d.mu.Unlock()
	if err == nil {
		d.log.Info("health check passed")
		return
	}
	d.log.Warn("health check failed: sending the sites to other hubs", "err", err)
	d.dismissSites()
}

// SetDraining starts or ends a drain.
func (d *Drainer) SetDraining(draining bool) {
	d.mu.Lock()
	d.draining = draining
	d.mu.Unlock()
	if !draining {
		d.log.Info("no longer draining")
		return
	}
	d.log.Info("draining: sending the sites to other hubs")
	d.dismissSites()
}

// dismissSites disconnects the sites, each after the messages that wait in split mode have crossed.
func (d *Drainer) dismissSites() {
	var sites sync.WaitGroup
	for _, p := range d.peers.All() {
		if deferral := d.Admit(p.Tunnel); deferral != nil {
			sites.Go(func() {
				p.Split.Drain()
				p.Tunnel.Dismiss(*deferral)
			})
		}
	}
	sites.Wait()
}

// Admit returns why a peer may not be connected now, or nil.
func (d *Drainer) Admit(link *tunnel.Peer) *tunnel.Deferral {
	if reason, ok := errors.AsType[tunnel.Reason](d.Ready()); ok && link.Status().Endpoint == "" {
		return &tunnel.Deferral{Reason: reason, RetryAfter: drainRetry}
	}
	return nil
}

// Ready returns why the hub should get no new sites, or nil. If the hub refuses them, the error
// wraps the [tunnel.Reason].
func (d *Drainer) Ready() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.draining:
		return tunnel.ReasonDraining
	case d.unhealthy != nil:
		return fmt.Errorf("%w: %w", tunnel.ReasonUnhealthy, d.unhealthy)
	case d.check != nil && !d.checked:
		return errors.New("the first health check has not finished")
	}
	return nil
}

// Report adds the state to s.
func (d *Drainer) Report(s *status.Gateway) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s.Draining = d.draining
	if d.unhealthy != nil {
		s.Unhealthy = d.unhealthy.Error()
	}
}
