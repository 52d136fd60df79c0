package engine

import (
	"context"
	"fmt"
	"strings"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/internal/billing"
)

// Status returns a snapshot of the gateway. A lane that stays busy contributes earlier counters.
func (g *Gateway) Status() Status {
	s := g.overview()
	s.Peers = g.peers.Statuses(g.peers.Sorted(), g.cfg.TUN, false)
	return s
}

// overview returns a snapshot without peers.
func (g *Gateway) overview() Status {
	totals := g.peers.Totals()
	bills := g.peers.Bills.Bills()
	s := Status{
		Fingerprint: g.tunnel.Fingerprint().String(), Since: g.clock.Start, Uptime: g.clock.Now(),
		Strangers: g.tunnel.Refused(), Calls: g.tunnel.Calls(),
		Secrets: g.tlsKeys.Status(), TLSServers: g.tlsServers.Status(), Upstreams: g.tlsServers.UpstreamStatus(),
		Saved: g.account.Savings(time.Now(), totals.Plain), Month: g.account.Month(&bills.Current), Bills: bills,
		Estimated: g.split.HasStarted(), Settings: g.site.Status(),
		Link: LinkTotal{Setup: totals.Setup}, Memory: g.Memory(), Faults: g.routes.Faults(), PeerFaults: g.roster.Faults(),
	}
	s.Link.Sent, s.Link.Received = g.tunnel.Total()
	g.local.report(&s)
	g.outbound.report(&s)
	g.drainer.Report(&s)
	if a := g.Addr(); a != nil {
		s.Listen = a.String()
	}
	if c := g.tunnel.LastUnknown(); time.Since(c.At) < Recent {
		s.RefusedCall = c
	}
	return s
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
	for _, p := range g.peers.Sorted() {
		parts = append(parts, "peer "+p.Name+" with "+plural(len(g.peers.Allowed(p)), "route"))
	}
	return strings.Join(parts, ", ")
}

func plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// sample updates the figures that depend on time, until ctx ends.
func (g *Gateway) sample(ctx context.Context) {
	for tick := time.Tick(billing.Interval); ; {
		totals := g.peers.Totals()
		g.history.Add(g.clock.Now(), totals)
		g.account.Savings(time.Now(), totals.Plain)
		g.peers.PollHeard()
		g.peers.Bills.Update(time.Now(), g.clock.Now())
		g.account.Update(&g.peers.Bills.Bills().Current)
		g.reclaimMemory()
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
	}
}
