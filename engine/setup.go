package engine

import (
	"log/slog"
	"time"

	"sheaf/engine/admin"
	"sheaf/engine/config"
	"sheaf/engine/limit"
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

	gate := tunnel.Config{Peers: config.TunnelPeers(roster.All()), Admit: g.path.reserveMemory}
	if g.cfg.Listen != "" || g.cfg.PeersDir != "" {
		g.hub = newHubRole(g.path, roster)
		gate.Admit = g.hub.admit
		gate.Enrol = g.hub.enrolHandler()
	}

	defer g.path.allowDials()
	if err := g.path.listen(gate); err != nil {
		return err
	}
	g.closers.Push(g.path.Close)

	g.account = newAccount(g.path)
	g.closers.Push(g.account.Close)
	if err := g.account.configure(g.cfg); err != nil {
		return err
	}

	// 4. The host gets the ports and the routes.
	if err := g.path.open(); err != nil {
		return err
	}
	if current.fromHub != nil {
		g.site = newSiteRole(g.live)
		g.closers.Push(g.site.Close)
	}

	if g.routing, err = newRouting(g.path, roster, g.site, &g.firewall, g.previous); err != nil {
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
	g.bridge = newBridgeRelay(g.path, current.own)
	g.closers.Push(g.bridge.Close)
	g.names = newNameWatcher(g.path)
	g.reporter = newReporter(g.parts)
	g.reconnector = newReconnector(g.path, g.site)
	return nil
}

// buildPath creates the parts that packets pass through, without the tunnel's sockets and the ports.
func (g *Gateway) buildPath(current *currentConfig, roster *routes.Roster, port Port) (err error) {
	decryption, err := newDecryption(g.env)
	if err != nil {
		return err
	}
	g.closers.Push(decryption.keys.Close)

	g.adoption = newRelay(g.env, decryption.keys)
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
		currentConfig: current,
		roster:        roster,
		decryption:    decryption,
		relay:         g.adoption,
		termination:   g.termination,
		path:          g.path,
	}
	return g.live.configureBrokers(g.cfg)
}
