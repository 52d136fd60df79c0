package engine

import (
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
	s := g.overview()
	s.Peers = g.peerStatuses(g.peers.sorted(), false)
	return s
}

// overview returns a snapshot without peers.
func (g *Gateway) overview() Status {
	totals := g.peers.totals()
	s := Status{
		Fingerprint: g.tunnel.Fingerprint().String(), Since: g.clock.start, Uptime: g.clock.now(),
		Strangers: g.tunnel.Refused(), Calls: g.tunnel.Calls(),
		Secrets: g.tlsKeys.Status(), TLSServers: g.tlsServers.Status(), Upstreams: g.tlsServers.UpstreamStatus(),
		Saved: g.account.Savings(time.Now(), totals.Plain), Month: g.account.Month(),
		Link: LinkTotal{Setup: totals.Setup}, Memory: g.Memory(), Faults: g.routes.faults(), PeerFaults: g.roster.faults.List(),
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
	return s
}

// peerStatuses returns a snapshot of each peer. See [status.Selection] for omitUnusedLanes.
func (g *Gateway) peerStatuses(peers []*peer, omitUnusedLanes bool) []PeerStatus {
	ctx, cancel := context.WithTimeout(context.Background(), snapshotTimeout)
	defer cancel()
	all := make([]PeerStatus, len(peers))
	for i, p := range peers {
		s := &all[i]
		*s = p.status()
		if !omitUnusedLanes || g.peers.isActive(p) {
			p.reportCounters(s, ctx.Done())
		}
		s.Symptoms, s.Devices = p.symptoms.Status(g.clock.now()), p.devices.Status()
		s.Withdrawn = g.cfg.TUN.WithdrawsRoutes() && !p.failover.tunnelled.Load()
		s.Plain = g.cfg.TUN.Plain() && s.Withdrawn && !p.failover.spare.Load()
		for _, prefix := range g.peers.Allowed(p) {
			s.Allowed = append(s.Allowed, prefix.String())
		}
	}
	return all
}

// maxDescribedPeers is the largest number of peers that [Gateway.Describe] names.
const maxDescribedPeers = 10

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
	if n := g.peers.Len(); n > maxDescribedPeers {
		return strings.Join(append(parts, plural(n, "peer")), ", ")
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
