package engine

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"sheaf/engine/config"
	"sheaf/engine/internal/split"
	"sheaf/engine/internal/tlsterm"
	"sheaf/internal/core/binding"
	"sheaf/internal/core/split/hold"
	"sheaf/netstack"
	"sheaf/parsers"
)

// openSplit creates the proxy of split mode, which opens nothing until that is turned on.
func (g *Gateway) openSplit() error {
	terminated := make(map[netip.AddrPort]split.Termination)
	g.tlsServers.EachAtSite(func(server netip.AddrPort, t tlsterm.SiteTermination) { terminated[server] = split.Termination(t) })
	if !netstack.HasStack && len(terminated) > 0 {
		return errors.New("[[tls]]: the slim build has no TLS server; install the full build")
	}
	g.reflector = g.newReflector()
	g.split = split.New(split.Config{
		TLS: terminated, MTU: config.MTU(g.cfg), Memory: g.cfg.Memory.Connections, Pool: g.memory.Connections(), Route: g.splitPeer,
		Redirect: uint16(cmp.Or(g.cfg.Split, new(config.Split)).Redirect), NoStack: !netstack.HasStack,
		Reflector: g.reflector, OpenReflector: g.openReflector,
		Adopted: g.splitHub, ServeAdopted: g.serveAdopted, Intercept: g.interceptStream,
		IsOwn: g.router.IsOwn, Clock: g.clock.Now, Log: g.log,
		Write: func(packets [][]byte) { _ = g.local.write(packets) },
	})
	g.closers.push(g.split.Close)
	return nil
}

// configureBrokers applies the port bindings of the configuration in effect to the parsers, the choice of lanes
// and split mode.
func (g *Gateway) configureBrokers(cfg *Config) error {
	bindings := cfg.Bindings()
	byHub, decryptedByHub := adoptedAtHub(cfg)
	here := g.adoption.Servers()
	if err := binding.Apply(g.protocols, append(binding.Auto(portsOf(byHub, here)), bindings...)); err != nil {
		return err
	}
	g.bindings.Store(&bindings)
	g.decryptAdopted(decryptedByHub)
	decrypted := g.tlsKeys.ServerPorts()
	addedTo := func(base []string) []uint16 {
		return slices.DeleteFunc(binding.NewPorts(bindings, base), func(port uint16) bool { return slices.Contains(decrypted, port) })
	}
	ports := split.Ports{
		All: slices.Concat(binding.Ports(bindings), decrypted), FromHub: addedTo(g.reloaded.Bindings()), ForSites: addedTo(cfg.Protocols),
		AdoptedByHub: byHub, AdoptedHere: here,
	}
	g.outbound.setBrokerPorts(slices.Concat(ports.All, portsOf(byHub, here)))
	return g.configureSplit(cfg, ports)
}

// configureSplit applies a [split] table, or its absence, to the proxy.
func (g *Gateway) configureSplit(cfg *Config, ports split.Ports) error {
	options, err := splitOptions(cfg, g.protocols)
	if err != nil {
		return err
	}
	options.Ports = ports
	if err := g.split.Configure(options); err != nil {
		return fmt.Errorf("[split]: %w", err)
	}
	g.reflectSubnets(cfg)
	for _, p := range g.peers.All() {
		p.RenewSplit()
	}
	return nil
}

// splitOptions gives a gateway without a [split] table the defaults, for the sites whose settings turn
// split mode on.
func splitOptions(cfg *Config, protocols *parsers.Registry) (_ *split.Options, err error) {
	onRequest := cfg.Split == nil
	if cfg.Split == nil {
		cfg = new(*cfg)
		cfg.Split = new(config.Split)
	}
	settings := hold.Settings{Burst: cfg.Times().Window}
	settings.Window, settings.ConfirmWindow = cfg.SplitWindows()
	if settings.Urgent, err = hold.ParseFilters(cfg.Split.Urgent); err != nil {
		return nil, fmt.Errorf("[split]: urgent = %w", err)
	}
	servers, err := config.SplitServers(cfg.Split)
	return &split.Options{
		Policy: hold.NewPolicy(settings, protocols), Servers: servers, OnRequest: onRequest,
		Heartbeat: cfg.SplitHeartbeat(), FollowClients: cfg.Split.Heartbeat.Duration == 0,
	}, err
}

// splitPeer returns the split connections of a server's next hop, or nil.
func (g *Gateway) splitPeer(server netip.Addr) *split.Peer {
	if route := g.peers.ByAddr(server); route != nil && route.NextHop != nil {
		return route.NextHop.Split
	}
	return nil
}

// startSplit passes the proxy's packets to the hosts, and returns the function that closes the proxy and ends that.
func (g *Gateway) startSplit() (stop func()) {
	stopping := make(chan struct{})
	var reader sync.WaitGroup
	reader.Go(func() {
		select {
		case <-g.split.Started():
		case <-stopping:
		}
		if !g.split.HasStarted() {
			return
		}
		reader.Go(g.split.AcceptRedirected)
		if netstack.HasStack {
			// The port fails only when it is closed, and like any router the gateway drops what a link rejects.
			_ = readPort(g.split, g.split.MTU(), func(packets [][]byte) { _ = g.local.write(packets) })
		}
	})
	return func() {
		close(stopping)
		_ = g.split.Close()
		reader.Wait()
	}
}

// drainSplit sends the messages that wait, and closes the split connections gracefully.
func (g *Gateway) drainSplit() {
	var peers []*split.Peer
	for _, p := range g.peers.Active() {
		peers = append(peers, p.Split)
	}
	g.split.Drain(peers)
}
