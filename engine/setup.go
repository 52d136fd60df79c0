package engine

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/netip"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/bill"
	"sheaf/engine/config"
	"sheaf/engine/internal/admin"
	"sheaf/engine/internal/adoption/tlsterm"
	"sheaf/engine/internal/billing"
	"sheaf/engine/internal/bridge"
	"sheaf/engine/internal/datapath/split"
	"sheaf/engine/internal/datapath/tlskeys"
	"sheaf/engine/internal/health/bypass"
	"sheaf/engine/internal/host/flash"
	"sheaf/engine/internal/host/underlay"
	"sheaf/engine/internal/observe/advice"
	"sheaf/engine/internal/observe/conntrack"
	"sheaf/engine/internal/routing/hubs"
	"sheaf/engine/internal/routing/peers"
	"sheaf/engine/internal/routing/roster"
	"sheaf/engine/internal/routing/routes"
	"sheaf/internal/store/siteidentity"
	"sheaf/netstack"
	"sheaf/tunnel"
)

// setUp creates the gateway's parts. Everything that a configuration mistake can break comes first.
// Changes to the host's network come last, because other programs notice them.
func (g *Gateway) setUp(network tunnel.Network) (err error) {
	logWarnings(g.log, g.cfg)
	if g.key, err = tunnel.LoadKey(g.cfg.Key); err != nil {
		return err
	}
	g.openSite()
	if g.roster, err = roster.New(g.cfg, g.key.Fingerprint(), g.log); err != nil {
		return err
	}
	if err := g.openAdmin(); err != nil {
		return err
	}
	if err := g.openTLS(network); err != nil {
		return err
	}
	if err := g.buildDataPath(network); err != nil {
		return err
	}
	g.drainer = hubs.NewDrainer(g.cfg.Health, network, g.peers, g.log)
	sockets := network
	if network == nil && g.cfg.TUN != nil && g.local.main == nil {
		u := underlay.New()
		defer func() { u.Attach(g.local.tun) }()
		sockets = u
	}
	if err := g.openTunnel(sockets); err != nil {
		return err
	}
	g.names = g.newNameWatcher(sockets)
	if network == nil && g.local.main == nil {
		g.bypass = new(bypass.Pacer)
	}
	if err := g.openAccount(); err != nil {
		return err
	}
	if err := g.local.open(g.tlsServers, g.key.Fingerprint()); err != nil {
		return err
	}
	if g.local.tun != nil {
		g.reflection.SetInterface(g.local.tun, config.List(g.cfg.TUN.Address))
	}
	if g.host, err = newHostWatcher(g.cfg, g.local.tun, g.router, network == nil); err != nil {
		return err
	}
	g.closers.push(g.host.close)
	if network == nil {
		g.bridge = bridge.Open(g.own.BridgePath(), retainedPath(g.own), g.log)
		g.closers.push(g.bridge.Close)
	}
	g.openGuard()
	g.openSteering()
	g.outbound.detour = g.newDetour()
	g.inbound.detour = g.outbound.detour
	g.routes = routes.NewEditor(g.cfg, g.peers, g.local.tun, g.guard, g.log)
	g.failover = hubs.NewFailover(hubs.Config{
		TUN: g.cfg.TUN, Site: g.key.Fingerprint(), Peers: g.peers, Routes: g.routes, Changes: g.changes, Log: g.log,
		OnChange: g.steering.site().Wake,
	})
	if err := g.startRoster(); err != nil {
		return err
	}
	g.adoption.Settle(context.Background())
	g.enrolment.Configure(g.cfg)
	g.peers.SetTunnelNetworks(g.ownAddresses(), g.cfg.Enrol)
	for _, warning := range append(config.RoutingWarnings(g.cfg, g.roster.All()), g.routes.Faults()...) {
		g.log.Warn("some packets will not use the tunnel", "why", warning)
	}
	return g.adoptFallbacks()
}

func (g *Gateway) openAdmin() error {
	token, err := g.cfg.PageToken()
	if err != nil {
		return err
	}
	cfg := admin.Config{
		Control: config.ControlPath(g.cfg), Metrics: g.cfg.Metrics, Page: g.cfg.PageAddress(), PageToken: token,
		SummaryMetrics: g.cfg.MetricsDetail == config.MetricsSummary,
	}
	g.admin, err = admin.Listen(cfg)
	if admin.IsStorageFault(err) {
		g.log.Warn("running without a control socket, so commands cannot reach this gateway; set control to a path on writable storage", "err", err)
		cfg.Control = ""
		g.admin, err = admin.Listen(cfg)
	}
	if err != nil {
		return err
	}
	g.closers.push(g.admin.Close)
	return nil
}

func (g *Gateway) openTLS(network tunnel.Network) (err error) {
	// The port of a table with passthrough also serves other protocols, so it must not count as a broker's.
	tables := slices.DeleteFunc(slices.Clone(g.cfg.TLS), func(t TLS) bool { return t.Passthrough })
	for i, t := range tables {
		if g.cfg.SiteTLSBackend(&t).IsValid() { // Its records cross only in packet mode, with the peer's keys.
			tables[i] = TLS{Servers: t.Servers}
		}
	}
	if g.tlsKeys, err = tlskeys.Open(tables, g.log); err != nil {
		return err
	}
	g.closers.push(g.tlsKeys.Close)
	owner := func(a netip.Addr) string { return g.router.ShareOf(a) } // The router does not exist yet.
	g.tlsKeys.ShareAmong(owner)
	g.identities = siteidentity.NewSweeper(siteidentity.StoreOf(g.cfg), g.roster, g.log)
	if !netstack.HasStack {
		return refuseTLSServers(g.cfg)
	}
	g.tlsServers, err = tlsterm.Open(g.cfg, tlsterm.Gateway{KeyLog: g.tlsKeys.Writer, Owner: owner, Origin: g.originOf, Network: network, Log: g.log})
	return err
}

// refuseTLSServers fails if a configuration makes the gateway terminate or open TLS, which the slim build cannot do.
func refuseTLSServers(cfg *Config) error {
	if len(cfg.Upstreams) > 0 || slices.ContainsFunc(cfg.TLS, func(t TLS) bool { return t.Certificate != "" }) {
		return errors.New("[[tls]]: the slim build has no TLS server and no [[upstream]]; install the full build")
	}
	return nil
}

// originOf says which site has opened a connection that is being accepted.
func (g *Gateway) originOf(client, server netip.AddrPort) tlsterm.Origin {
	opener, awaitTLS := g.split.Opener(client, server)
	site := g.siteOf(client.Addr(), opener)
	return tlsterm.Origin{
		Site: g.roster.Settings(site), AwaitTLS: awaitTLS,
		HasMoved: func() bool { return g.router.SoleSource(client.Addr()) != site },
		NoCertificate: func(reason string) {
			remote := netip.AddrPortFrom(site.PrefixMap.Load().Remote(client.Addr()), client.Port())
			site.Logins.SetNoCertificate(remote, server, reason)
		},
	}
}

// siteOf returns the peer whose identities apply to a client, or nil if several peers share the address.
// opener is nil in packet mode. A split connection belongs to the peer of its stream, even if that peer has lost
// the address while the stream waited for its turn to dial.
func (g *Gateway) siteOf(client netip.Addr, opener *split.Peer) *peers.Peer {
	if opener == nil {
		return g.router.SoleSource(client)
	}
	site := g.peers.ByName(opener.Name())
	if site == nil || site.Split != opener {
		return nil // The peer has been removed, which resets its streams.
	}
	if route := g.router.Locate(client).Route; route.Allows(site) && len(route.Sources) > 1 {
		return nil
	}
	return site
}

// buildDataPath connects the parts that packets pass through. It opens nothing.
func (g *Gateway) buildDataPath(network tunnel.Network) error {
	protocols, err := config.Registry(g.cfg)
	if err != nil {
		return err
	}
	codec, err := config.Lane(g.cfg, protocols)
	if err != nil {
		return err
	}
	codec.Pool = aggregate.NewPool(new(sync.Mutex), runtime.GOMAXPROCS(0))
	g.setUpMemory()
	registry := new(peers.Registry)
	g.router = routes.NewRouter(registry)
	g.protocols = protocols
	g.outbound = newOutbound(g.clock, g.router, g.local)
	g.openAdoption(network)
	if err := g.openSplit(); err != nil {
		return err
	}
	g.outbound.hosts, g.outbound.split = g.hosts, g.split
	g.resets = conntrack.NewPacer(g.resetOne)
	g.inbound = &inbound{clock: g.clock, router: g.router, local: g.local, split: g.split, detour: noDetour{}, log: g.log}
	g.changes = peers.NewChanges()
	factory := &peerFactory{
		cfg: g.cfg, codec: codec, timing: &g.timing, rules: advice.NewRules(codec.Registry), clock: g.clock, log: g.log, memory: &g.memory,
		tlsKeys: g.tlsKeys, router: g.router, inbound: g.inbound, local: g.local, changes: g.changes, split: g.split,
		isHub: func(p *peers.Peer) bool { return g.steering.isHub(p) },
	}
	rand.Read(factory.instance[:])
	g.peers = peers.NewSet(registry, &g.memory, factory.newPeer, g.log)
	g.peers.Adoption = g.adoption
	return g.configureBrokers(g.cfg)
}

func (g *Gateway) openTunnel(network tunnel.Network) (err error) {
	tc := tunnel.Config{
		Key: g.key, Listen: g.cfg.Listen, Network: network, Registry: g.peers.ForTunnel(), Logger: g.log, Paused: true,
		KeepAlive: g.cfg.Times().Keepalive, Repeat: g.cfg.Repeat.Duration, Metered: g.cfg.Profile == ProfileMetered,
		StateFile: config.StatePath(g.cfg, g.key.Fingerprint()), Admit: g.admit,
		OnChange:        func(link *tunnel.Peer) { g.changes.Add(g.peers.ByName(link.Name())) },
		WatchInitiators: g.cfg.TUN.ConnectedRoutes(),
	}
	if tc.Carriers, err = config.Transports(g.cfg); err != nil {
		return err
	}
	tc.Peers = config.TunnelPeers(g.roster.All())
	tc.Enrol = g.openEnrolment()
	if g.tunnel, err = tunnel.New(tc); err != nil {
		return err
	}
	g.closers.push(g.tunnel.Close)
	return nil
}

func (g *Gateway) openAccount() error {
	g.closers.push(func() error {
		g.countLink()
		g.peers.PollHeard()
		g.peers.Bills.Close()
		return nil
	})
	if err := adoptCounts(g.cfg); err != nil {
		g.log.Warn("cannot move the month's counts from memory to flash; counting restarts without them", "err", err)
	}
	return g.configureBilling(g.cfg)
}

// adoptCounts moves the month file and the bills file from where earlier releases kept them on OpenWrt.
func adoptCounts(cfg *Config) error {
	besideBills := cmp.Or(config.StatePath(cfg, tunnel.Fingerprint{}), DefaultMonthFile)
	return errors.Join(
		flash.Adopt(cfg.MonthPath(), filepath.Dir(DefaultMonthFile)),
		flash.Adopt(config.BillsPath(cfg), filepath.Dir(besideBills)),
	)
}

// configureBilling applies the billing day and the gateway's own tariff, and opens the files.
func (g *Gateway) configureBilling(cfg *Config) error {
	day := bill.Day(1)
	if cfg.BillingDay != nil {
		day = *cfg.BillingDay
	}
	return g.peers.Bills.Configure(billing.Config{Day: day, Tariff: cfg.Tariff(), BillsFile: config.BillsPath(cfg), MonthFile: cfg.MonthPath()}, time.Now())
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
