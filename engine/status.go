package engine

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"sheaf/engine/internal/billing"
	"sheaf/engine/internal/config"
	"sheaf/engine/internal/status"
)

// snapshotTimeout is how long Status waits in total for lanes that are busy with a frame. Normal
// frames take a few milliseconds at most, but a peer can send expensive ones.
const snapshotTimeout = 100 * time.Millisecond

// Status returns a snapshot of the gateway. A lane that stays busy contributes earlier counters.
func (g *Gateway) Status() Status {
	totals := g.peers.totals()
	s := Status{
		Fingerprint: g.tunnel.Fingerprint().String(), Since: g.clock.start, Uptime: g.clock.now(),
		Strangers: g.tunnel.Refused(), Calls: g.tunnel.Calls(),
		Secrets: g.tlsKeys.Status(), TLSServers: g.tlsServers.Status(), Upstreams: g.tlsServers.UpstreamStatus(),
		Saved: g.account.Savings(time.Now(), totals.Plain), Month: g.account.Month(),
		Link: LinkTotal{Setup: totals.Setup}, Memory: g.Memory(), Faults: g.routes.faults(),
	}
	s.Link.Sent, s.Link.Received = g.tunnel.Total()
	g.local.report(&s)
	g.outbound.report(&s)
	g.drainer.report(&s)
	if a := g.Addr(); a != nil {
		s.Listen = a.String()
	}
	if c := g.tunnel.LastUnknown(); time.Since(c.At) < Recent {
		s.RefusedCall = c
	}
	ctx, cancel := context.WithTimeout(context.Background(), snapshotTimeout)
	defer cancel()
	for _, p := range g.peers.sorted() {
		ps := p.status(ctx.Done())
		ps.Withdrawn = g.cfg.TUN.WithdrawsRoutes() && !p.failover.tunnelled.Load()
		ps.Plain = g.cfg.TUN.Plain() && ps.Withdrawn && !p.failover.spare.Load()
		for _, prefix := range g.peers.Allowed(p) {
			ps.Allowed = append(ps.Allowed, prefix.String())
		}
		s.Peers = append(s.Peers, ps)
	}
	return s
}

// Describe summarises the gateway in one line.
func (g *Gateway) Describe() string {
	var parts []string
	if g.local.tun != nil {
		parts = append(parts, "interface "+g.local.tun.Name())
	}
	if a := g.Addr(); a != nil {
		parts = append(parts, "listening on "+a.String())
	}
	if g.local.guests != nil {
		s := g.local.guests.Status()
		parts = append(parts, plural(len(s.Ports), "VM port")+" in "+config.JoinPrefixes(s.Networks, " and "))
	}
	for _, p := range g.peers.sorted() {
		parts = append(parts, "peer "+p.name+" with "+plural(len(g.peers.Allowed(p)), "route"))
	}
	return strings.Join(parts, ", ")
}

func plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// totals returns the bytes of all present and former peers.
func (g *Gateway) totals() status.Totals {
	t := g.peers.totals()
	sent, received := g.tunnel.Total()
	t.Link = sent + received
	return t
}

// sample updates the figures that depend on time, until ctx ends.
func (g *Gateway) sample(ctx context.Context) {
	for tick := time.Tick(billing.Interval); ; {
		totals := g.totals()
		g.history.Add(g.clock.now(), totals)
		g.account.Savings(time.Now(), totals.Plain)
		g.account.Update()
		g.reclaimMemory()
		for _, p := range g.peers.activePeers() {
			p.pollHeard(p.tunnel.Status(), p.tunnel.Usage())
		}
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
	}
}

// controller adds the methods that [admin.Controller] needs beyond the public API.
type controller struct{ *Gateway }

func (c controller) History() []status.Sample {
	return c.history.Samples(c.clock.now(), time.Now(), c.totals())
}

func (c controller) InspectRoutes() []Route { return c.routes.inspect() }
func (c controller) Ready() error           { return cmp.Or(c.drainer.ready(), c.peers.ready()) }
