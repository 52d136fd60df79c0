package engine

import (
	"log/slog"
	"time"

	"sheaf/engine/admin"
	"sheaf/engine/bridge"
	"sheaf/engine/config"
	"sheaf/engine/health"
	"sheaf/engine/host/localnet"
	"sheaf/engine/limit"
	"sheaf/engine/routing/adopted"
	"sheaf/engine/routing/peers"
	"sheaf/engine/routing/routes"
	"sheaf/parsers"
	"sheaf/tunnel"
)

// env is what all parts of a gateway share. Its fields do not change.
type env struct {
	// cfg is the configuration at start-up, with a hub's stored settings. Reload passes changes directly to the parts.
	cfg       *Config
	startKey  tunnel.Key
	log       *slog.Logger
	clock     peers.Clock
	network   network
	memory    limit.ProcessBudget
	registry  *peers.Registry
	router    *routes.Router
	protocols *parsers.Registry
}

func newEnv(cfg *Config, key tunnel.Key, log *slog.Logger, network network) (_ *env, err error) {
	network.local = network.local.ForRemoteClients(cfg, log)
	e := &env{
		cfg:      cfg,
		startKey: key,
		log:      log,
		clock:    peers.Clock{Start: time.Now()},
		network:  network,
		registry: new(peers.Registry),
	}
	e.router = routes.NewRouter(e.registry)
	limitMemory(&e.memory, cfg.Memory)
	e.protocols, err = config.Registry(cfg)
	return e, err
}

// setUp creates the gateway's parts, each from those before it, and Close releases them in reverse.
// Everything that a configuration mistake can break comes first. Changes to the host's network come last,
// because other programs notice them.
func (g *Gateway) setUp(cfg *Config, log *slog.Logger, port Port, network network) (err error) {
	// 1. The configuration, the key and the peer files are read.
	if err := cfg.Validate(); err != nil {
		return err
	}
	cfg = config.Normalize(cfg)
	logWarnings(log, cfg)
	key, err := tunnel.LoadKey(cfg.Key)
	if err != nil {
		return err
	}

	current := newCurrentConfig(cfg, key, port == nil, log)
	if g.env, err = newEnv(current.inEffect(), key, log, network); err != nil {
		return err
	}
	roster, err := routes.NewRoster(g.cfg, key.Fingerprint(), log)
	if err != nil {
		return err
	}

	// 2. The control socket shows whether another gateway is running.
	if g.admin, err = admin.Open(g.cfg, network.local, log); err != nil {
		return err
	}
	g.closers.Push(g.admin.Close)

	// 3. The packet path is built, and its tunnel gets its sockets.
	if err := g.buildPath(current, roster, port); err != nil {
		return err
	}
	path := g.path

	gate := tunnel.Config{Peers: config.TunnelPeers(roster.All()), Admit: g.admit}
	if g.cfg.Listen != "" || g.cfg.PeersDir != "" {
		g.hub = newHubRole(g.env, hubConfig{
			roster:      roster,
			peers:       path.peers,
			local:       path.local,
			reset:       path.resetConnection,
			fingerprint: func() string { return path.tunnel.Fingerprint().String() },
		})
		path.factory.claim = g.hub.claim
		gate.Enrol = g.hub.enrolHandler()
	}

	defer path.allowDials()
	if err := path.listen(gate); err != nil {
		return err
	}
	g.closers.Push(path.Close)

	g.account = peers.NewAccount(g.cfg, path.peers, path.tunnel, g.clock)
	g.closers.Push(g.account.Close)
	if err := g.account.Configure(g.cfg); err != nil {
		return err
	}

	// 4. The host gets the ports and the routes.
	if err := path.open(); err != nil {
		return err
	}
	if current.fromHub != nil {
		g.site = &siteRole{
			settings: current.fromHub,
			steering: path.steering,
			live:     g.live,
			peers:    path.peers,
			tunnel:   path.tunnel,
		}
		g.closers.Push(g.site.Close)
	}

	g.routing, err = newRouting(g.env, routingParts{
		roster:   roster,
		peers:    path.peers,
		changes:  path.changes,
		tunnel:   path.tunnel,
		tun:      path.local.tun,
		site:     g.site,
		firewall: &g.firewall,
	}, g.previous)
	if err != nil {
		return err
	}
	g.closers.Push(g.routing.Close)
	if err := g.routing.install(); err != nil {
		return err
	}

	g.live.settleAdopted()
	if g.hub != nil {
		g.hub.enrolment.Configure(g.cfg)
	}

	// 5. The parts that no packet passes through come last.
	own := current.own
	g.bridge = bridge.Open(own.BridgePath(), bridge.RetainedPath(own), localnet.On(network.tunnel), log)
	g.closers.Push(g.bridge.Close)
	g.buildNameWatcher()
	g.buildReporter()

	var steering peers.Steering
	if g.site != nil {
		steering = g.site.steering
	}
	g.reconnector = peers.NewReconnector(path.peers, steering, path.resetConnection)
	return nil
}

// buildPath creates the parts that packets pass through, without the tunnel's sockets and the ports.
func (g *Gateway) buildPath(current *currentConfig, roster *routes.Roster, port Port) (err error) {
	decryption, err := newDecryption(g.env)
	if err != nil {
		return err
	}
	g.closers.Push(decryption.keys.Close)

	g.adoption = adopted.NewRelay(adopted.RelayConfig{
		Start:   g.cfg,
		Router:  g.router,
		Network: g.network.tunnel,
		Keys:    decryption.keys,
		Pool:    g.memory.Connections(),
		Log:     g.log,
	})
	g.closers.Push(g.adoption.Close)

	g.path, err = newPacketPath(g.env, pathConfig{
		port:       port,
		roster:     roster,
		decryption: decryption,
		relay:      g.adoption,
		fromHub:    current.fromHub,
		firewall:   &g.firewall,
		previous:   g.previous,
	})
	if err != nil {
		return err
	}
	g.termination = g.path.termination
	g.closers.Push(g.termination.Close)

	g.live = &liveConfig{
		env:           g.env,
		currentConfig: current,
		roster:        roster,
		decryption:    decryption,
		relay:         g.adoption,
		termination:   g.termination,
		peers:         g.path.peers,
		outbound:      g.path.outbound,
		setDelays:     g.path.configureDelays,
	}
	return g.live.configureBrokers(g.cfg)
}

// buildNameWatcher watches the names of the peers' endpoints, if the network has a resolver. It needs the open tunnel.
func (g *Gateway) buildNameWatcher() {
	resolver := g.network.resolver
	if g.path.underlay != nil {
		resolver = g.path.underlay
	}
	if resolver == nil {
		return
	}

	g.names = health.NewNameWatcher(health.NameWatcherConfig{
		Look: func() (map[string]string, health.TunnelAddresses) {
			return routes.EndpointNames(g.cfg, g.router, g.path.peers)
		},
		Lookup: resolver.LookupNetIP,
		Report: g.path.peers.SetEndpointFault,
		Log:    g.log,
	})
}

// buildReporter needs all parts that have a status.
func (g *Gateway) buildReporter() {
	g.reporter = &reporter{
		env:         g.env,
		peers:       g.path.peers,
		tunnel:      g.path.tunnel,
		local:       g.path.local,
		outbound:    g.path.outbound,
		termination: g.termination,
		adoption:    g.adoption,
		live:        g.live,
		account:     g.account,
		routing:     g.routing,
		hub:         g.hub,
		site:        g.site,
		bridge:      g.bridge,
	}
	if g.network.isHost() && !g.path.local.isGiven {
		g.reporter.bypass = new(health.ScanPacer)
	}
}
