package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"sheaf/engine/internal/config"
	"sheaf/engine/internal/health"
	"sheaf/tunnel"
)

// drainRetry is how long a site that finds no other hub waits before it asks again.
const drainRetry = 5 * time.Second

// drainer keeps the sites away from a hub that is drained or unhealthy. A site is a peer without an
// endpoint. Peers that this gateway dials have no other hub to go to, and are left alone.
type drainer struct {
	peers *peerSet
	log   *slog.Logger
	// check is nil without a [health] table.
	check *health.Check

	// mu guards the fields below.
	mu       sync.Mutex
	draining bool
	// checked is true once the health check has a verdict, and unhealthy is that verdict.
	checked   bool
	unhealthy error
}

// newDrainer returns a drainer whose health check uses the given network, or the host's if it is nil.
func newDrainer(cfg *Health, network tunnel.Network, peers *peerSet, log *slog.Logger) *drainer {
	d := &drainer{peers: peers, log: log}
	if cfg == nil {
		return d
	}
	d.check = &health.Check{Targets: cfg.Connect, Dial: func(ctx context.Context, address string) (io.Closer, error) {
		if network != nil {
			const defaultMSS = 536 // The check sends no data (RFC 9293 section 3.7.1).
			return network.DialTCP(ctx, address, defaultMSS)
		}
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}}
	d.check.Interval, d.check.Timeout = config.HealthTimes(cfg)
	return d
}

// watch runs the health check until ctx ends.
func (d *drainer) watch(ctx context.Context) {
	if d.check != nil {
		d.check.Run(ctx, d.setHealth)
	}
}

func (d *drainer) setHealth(err error) {
	d.mu.Lock()
	d.checked, d.unhealthy = true, err
	d.mu.Unlock()
	if err == nil {
		d.log.Info("health check passed")
		return
	}
	d.log.Warn("health check failed: sending the sites to other hubs", "err", err)
	d.dismissSites()
}

func (d *drainer) setDraining(draining bool) {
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

func (d *drainer) dismissSites() {
	for _, p := range d.peers.All() {
		if deferral := d.admit(p.tunnel); deferral != nil {
			p.tunnel.Dismiss(*deferral)
		}
	}
}

// admit returns why a peer may not be connected now, or nil.
func (d *drainer) admit(link *tunnel.Peer) *tunnel.Deferral {
	if reason, ok := errors.AsType[tunnel.Reason](d.ready()); ok && link.Status().Endpoint == "" {
		return &tunnel.Deferral{Reason: reason, RetryAfter: drainRetry}
	}
	return nil
}

// ready returns why the hub should get no new sites, or nil. If the hub refuses them, the error
// wraps the [tunnel.Reason].
func (d *drainer) ready() error {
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

// report adds the state to s.
func (d *drainer) report(s *Status) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s.Draining = d.draining; d.unhealthy != nil {
		s.Unhealthy = d.unhealthy.Error()
	}
}

// SetDraining starts or ends a drain. A draining hub disconnects and refuses all peers without an
// endpoint, so that they move to their other hubs. A drain outlasts a reload, but not the process.
func (g *Gateway) SetDraining(draining bool) error {
	if g.cfg.Listen == "" {
		return errors.New("this gateway does not listen, so it has no sites to drain: run the command on the hub")
	}
	g.drainer.setDraining(draining)
	return nil
}
