package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"sheaf/engine/bill"
	"sheaf/engine/config"
	"sheaf/engine/internal/billing"
	"sheaf/engine/internal/bridge"
	"sheaf/engine/internal/health/bypass"
	"sheaf/engine/internal/health/namewatch"
	"sheaf/engine/internal/health/verdict"
	"sheaf/engine/internal/host/flash"
	"sheaf/engine/internal/observe/monitor"
	"sheaf/engine/internal/routing/hostscan"
	"sheaf/engine/internal/routing/peers"
	"sheaf/engine/status"
	"sheaf/internal/base/lifecycle"
	"sheaf/internal/core/hubname"
	"sheaf/tunnel"
)

// A reporter watches the other parts and the host, and assembles the gateway's status.
type reporter struct {
	parts
	history monitor.History
	// These are nil unless the gateway uses the host's network. The bridge also needs a configuration file, and the
	// search for bypassing connections needs the gateway's own ports.
	names  *namewatch.Watcher
	bridge *bridge.Server
	bypass *bypass.Pacer
}

func newReporter(p parts) *reporter {
	r := &reporter{parts: p}
	if r.network != nil {
		return r
	}
	names := namewatch.Config{Look: r.endpointNames, Lookup: net.DefaultResolver.LookupNetIP, Report: r.path.peers.SetEndpointFault, Log: r.log}
	if r.path.underlay != nil {
		names.Lookup = r.path.underlay.LookupNetIP
	}
	r.names = namewatch.New(names)
	r.bridge = bridge.Open(r.live.own.BridgePath(), retainedPath(r.live.own), r.log)
	if !r.path.local.isGiven {
		r.bypass = new(bypass.Pacer)
	}
	return r
}

// retainedPath returns the file in which the gateway remembers the retained messages of its bridge, or "" for none.
// It must outlast a reboot, as mosquitto's copies of them do.
func retainedPath(cfg *Config) string {
	beside := config.StatePath(cfg, tunnel.Fingerprint{})
	if beside == "" {
		return ""
	}
	return filepath.Join(flash.Dir(filepath.Dir(beside)), strings.TrimSuffix(filepath.Base(cfg.BridgePath()), ".bridge")+".retained")
}

// Run updates the figures that depend on time, until ctx ends.
func (r *reporter) Run(ctx context.Context) {
	if r.names != nil {
		lifecycle.RunAll(ctx, r.sample, r.names.Run)
	} else {
		r.sample(ctx)
	}
}

func (r *reporter) sample(ctx context.Context) {
	for tick := time.Tick(billing.Interval); ; {
		totals, _ := r.account.countLink()
		r.history.Add(r.clock.Now(), totals)
		r.path.peers.PollHeard()
		r.path.peers.Sample()
		if r.bridge != nil {
			r.path.peers.ReportBridge(r.bridge.Poll(r.path.peers.BridgeEvidence))
		}
		if r.names != nil {
			r.names.Poll()
		}
		r.path.peers.Bills.Update(time.Now(), r.clock.Now())
		r.path.reclaimMemory()
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
	}
}

// Close ends the relay for the bridge.
func (r *reporter) Close() error {
	if r.bridge == nil {
		return nil
	}
	return r.bridge.Close()
}

// findBypass updates the peers' evidence on the connections that pass beside the tunnel, if that is due.
func (r *reporter) findBypass() {
	if r.bypass != nil {
		r.bypass.Run(r.scanHost)
	}
}

// scanHost returns how long the scan took, without its wait for a reload.
func (r *reporter) scanHost() time.Duration {
	g := hostscan.Gateway{Router: r.router, Peers: r.path.peers, Listen: r.path.tunnel.Addr(), IsBroker: r.termination.split.IsBrokerPort}
	r.live.mu.Lock()
	g.Config, g.Uptime = r.live.inEffect(), r.clock.Now()
	r.live.mu.Unlock()
	start := time.Now()
	if r.site != nil {
		g.Steering = r.site.steering.Status()
	}
	if !hostscan.Run(g) {
		return 0
	}
	return time.Since(start)
}

// overview returns a snapshot without peers.
func (r *reporter) overview() Status {
	_, link := r.account.countLink()
	ledger, t, tlsServers := r.path.peers.Bills.Report(), r.path.tunnel, r.termination.tlsServers
	s := Status{
		Fingerprint: t.Fingerprint().String(), Since: r.clock.Start, Uptime: r.clock.Now(),
		Strangers: t.Refused(), Calls: t.Calls(),
		Secrets: r.live.decryption.keys.Status(), TLSServers: tlsServers.Status(), Upstreams: tlsServers.UpstreamStatus(),
		Saved: ledger.Saved, Month: ledger.Month, Bills: ledger.Bills, Estimated: r.hasUsedSplitMode(),
		Link: link, Memory: r.memoryStatus(), Faults: r.routing.editor.Faults(), PeerFaults: r.routing.roster.Faults(),
	}
	for _, p := range ownAddresses(r.cfg) {
		s.Addresses = append(s.Addresses, p.Addr())
	}
	if r.site != nil {
		s.Settings, s.Steering = r.site.settings.Status(), r.site.steering.Status()
		s.TLSServers = append(s.TLSServers, r.site.steering.keyless.Status()...)
	}
	if r.hub != nil {
		s.Identities = r.hub.identities.Status()
		r.hub.drainer.Report(&s)
	}
	if r.bridge != nil {
		s.Bridge = r.bridge.Status()
	}
	if s.Bridge != nil {
		s.Bridge.Problem, s.Bridge.Fix = verdict.ExplainBridge(*s.Bridge)
	}
	r.path.local.report(&s)
	r.path.outbound.report(&s)
	r.adoption.Report(&s)
	if a := t.Addr(); a != nil {
		s.Listen = a.String()
	}
	if c := t.LastUnknown(); time.Since(c.At) < Recent {
		s.RefusedCall = c
	}
	return s
}

func (r *reporter) hasUsedSplitMode() bool {
	return r.cfg.Split != nil || slices.ContainsFunc(r.path.peers.All(), func(p *peers.Peer) bool { return p.Split.WasEnabled() })
}

func (r *reporter) memoryStatus() MemoryStatus {
	m := r.memory.Status()
	m.RefusesPeers = m.RefusesPeers && r.cfg.Listen != ""
	m.RefusesSplit = r.termination.split.IsFull()
	return m
}

func (r *reporter) endpointNames() (map[string]string, hubname.Tunnel) {
	names := map[string]string{}
	t := hubname.Tunnel{Own: ownAddresses(r.cfg), Route: func(a netip.Addr) netip.Prefix {
		if route := r.router.PeerRoute(a); route != nil {
			return route.Prefix
		}
		return netip.Prefix{}
	}}
	for _, p := range r.path.peers.Active() {
		if p.Endpoint() == "" {
			continue
		}
		if name := hubname.Of(p.Endpoint()); name != "" {
			names[p.Name] = name
		}
		if remote := p.Remote(); remote.IsValid() {
			t.Remotes = append(t.Remotes, remote.Addr())
		}
	}
	return names, t
}

// Status returns a snapshot of the gateway. A lane that stays busy contributes earlier counters.
func (g *Gateway) Status() Status {
	g.reporter.findBypass()
	s := g.reporter.overview()
	s.Peers = g.path.peers.Statuses(g.path.peers.Sorted(), g.cfg.TUN, false)
	return s
}

// maxDescribedPeers is the largest number of peers that [Gateway.Describe] names.
const maxDescribedPeers = 10

// Describe summarises the gateway in one line.
func (g *Gateway) Describe() string {
	var parts []string
	if g.path.local.tun != nil {
		parts = append(parts, "interface "+g.path.local.tun.Name())
	}
	if a := g.Addr(); a != nil {
		parts = append(parts, "listening on "+a.String())
	}
	if g.path.local.hasGuests() {
		s := g.path.local.guests.Status()
		parts = append(parts, plural(len(s.Ports), "VM port")+" in "+config.JoinPrefixes(s.Networks, " and "))
	}
	if n := g.path.peers.Len(); n > maxDescribedPeers {
		return strings.Join(append(parts, plural(n, "peer")), ", ")
	}
	for _, p := range g.path.peers.Sorted() {
		parts = append(parts, "peer "+p.Name+" with "+plural(len(g.path.peers.Allowed(p)), "route"))
	}
	return strings.Join(parts, ", ")
}

func plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// An account keeps the month's bytes and the peers' bills in their files.
type account struct{ path *packetPath }

// newAccount needs the open tunnel. The files are opened by configure.
func newAccount(path *packetPath) *account {
	if err := adoptCounts(path.cfg); err != nil {
		path.log.Warn("cannot move the month's counts from memory to flash; counting restarts without them", "err", err)
	}
	return &account{path}
}

// adoptCounts moves the month file and the bills file from where earlier releases kept them on OpenWrt.
func adoptCounts(cfg *Config) error {
	besideBills := cmp.Or(config.StatePath(cfg, tunnel.Fingerprint{}), DefaultMonthFile)
	return errors.Join(
		flash.Adopt(cfg.MonthPath(), filepath.Dir(DefaultMonthFile)),
		flash.Adopt(config.BillsPath(cfg), filepath.Dir(besideBills)),
	)
}

// configure applies the billing day and the gateway's own tariff, and opens the files.
func (a *account) configure(cfg *Config) error {
	day := bill.Day(1)
	if cfg.BillingDay != nil {
		day = *cfg.BillingDay
	}
	return a.path.peers.Bills.Configure(billing.Config{Day: day, Tariff: cfg.Tariff(), BillsFile: config.BillsPath(cfg), MonthFile: cfg.MonthPath()}, time.Now())
}

// countLink brings the ledger up to date. It returns the totals of the peers and of the whole link.
func (a *account) countLink() (status.Totals, LinkTotal) {
	totals := a.path.peers.Totals()
	link := LinkTotal{Setup: totals.Setup}
	link.Sent, link.Received = a.path.tunnel.Total()
	a.path.peers.Bills.CountLink(link.Sent + link.Received)
	return totals, link
}

// Close saves the last counts.
func (a *account) Close() error {
	a.countLink()
	a.path.peers.PollHeard()
	a.path.peers.Bills.Close()
	return nil
}
