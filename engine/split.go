package engine

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/internal/adoption/tlsterm"
	"sheaf/engine/internal/datapath/hosttcp"
	"sheaf/engine/internal/datapath/split"
	"sheaf/engine/internal/routing/peers"
	"sheaf/internal/core/binding"
	"sheaf/internal/core/split/hold"
	"sheaf/netstack"
	"sheaf/parsers"
)

// openSplit creates the terminator of the hosts' connections and the proxy of split mode. They open nothing until split
// mode is turned on or a server is adopted.
func (g *Gateway) openSplit() error {
	terminated := make(map[netip.AddrPort]split.Termination)
	g.tlsServers.EachAtSite(func(server netip.AddrPort, t tlsterm.SiteTermination) { terminated[server] = split.Termination(t) })
	write := func(packets [][]byte) { _ = g.local.writeSplit(packets) } // The port fails only when it is closed.
	if !netstack.HasStack && g.cfg.TUN != nil && g.local.main == nil {
		g.reflection = hosttcp.NewReflection(g.key.Fingerprint(), write, g.log)
	}
	forStreams, forHosts := split.ShareMemory(g.cfg.Memory.Connections)
	g.hosts = hosttcp.New(hosttcp.Config{
		Reflection: g.reflection, Redirect: uint16(cmp.Or(g.cfg.Split, new(config.Split)).Redirect),
		MTU: config.MTU(g.cfg), Memory: forHosts, Pool: g.memory.Connections(), IsOwn: g.router.IsOwn, Log: g.log,
	})
	g.closers.push(g.hosts.Close)
	g.split = split.New(split.Config{
		Hosts: g.hosts, Router: splitRouter{g}, Interceptor: g.adoption, TLS: terminated, Memory: forStreams, Pool: g.memory.Connections(),
		Write: write, Clock: g.clock.Now, Log: g.log,
	})
	g.hosts.Handlers.Carrier = g.split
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
	g.reflection.Configure(cfg)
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

// A splitRouter is a gateway as a [split.Router].
type splitRouter struct{ gateway *Gateway }

// PeerOf returns the split connections of a server's next hop, or else those of the hub that has adopted it, or nil.
func (r splitRouter) PeerOf(server netip.AddrPort) *split.Peer {
	if route := r.gateway.peers.ByAddr(server.Addr()); route != nil && route.NextHop != nil {
		return route.NextHop.Split
	}
	return streamsOf(r.gateway.steering.hubFor(server))
}

// streamsOf returns the split connections of a peer, or nil if that is nil.
func streamsOf(p *peers.Peer) *split.Peer {
	if p == nil {
		return nil
	}
	return p.Split
}

// startTerminator passes the terminator's packets to the hosts, and returns the function that closes it and ends that.
func (g *Gateway) startTerminator() (stop func()) {
	stopping := make(chan struct{})
	var reader sync.WaitGroup
	reader.Go(func() {
		select {
		case <-g.hosts.Started():
		case <-stopping:
		}
		if !g.hosts.HasStarted() {
			return
		}
		reader.Go(g.hosts.AcceptRedirected)
		if netstack.HasStack {
			// The port fails only when it is closed, and like any router the gateway drops what a link rejects.
			_ = readPort(g.hosts.Stack(), g.hosts.MTU(), func(packets [][]byte) { _ = g.local.writeSplit(packets) })
		}
	})
	return func() {
		close(stopping)
		_ = g.hosts.Close()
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

// drainRelays waits for the bytes that split mode has handed to an upstream, a TLS server or userspace mode. The stack of
// those relays has acknowledged the bytes, so split mode takes them for delivered.
func (g *Gateway) drainRelays(deadline time.Time) {
	if stack := g.local.relayStack(); netstack.HasStack && stack != nil && g.hosts.HasStarted() {
		stack.Drain(deadline)
	}
}
