package engine

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/internal/billing"
	"sheaf/engine/internal/config"
	"sheaf/engine/internal/fairqueue"
	"sheaf/engine/internal/lane"
	"sheaf/engine/version"
	"sheaf/engine/wire"
	"sheaf/netstack"
	"sheaf/tunnel"
)

// What a key that is not written in the configuration means, beside the defaults of
// the packages below.
const (
	// An attempt to reach a peer, and the pause after many in vain: less than the
	// tunnel's own, since hosts wait whose connections a gateway carries.
	dialTimeout = 5 * time.Second
	backoffMax  = 5 * time.Second
)

// setUp takes hold of what the gateway needs, in this order: what can fail for a
// mistake in the configuration first, then the host's network, whose changes others
// would notice.
func (g *Gateway) setUp() (err error) {
	if g.registry, err = config.Registry(g.cfg); err != nil {
		return err
	}
	if g.key, err = tunnel.LoadKey(g.cfg.Key); err != nil {
		return err
	}
	if err := g.openServers(); err != nil {
		return err
	}
	if g.secrets, err = openSecrets(g.cfg.TLS, g.log); err != nil {
		return err
	}
	g.closers = append(g.closers, g.secrets.Close)
	if g.fronts, err = openFronts(g.cfg.TLS, g.secrets.writer, g.log); err != nil {
		return err
	}
	if err := g.openTunnel(); err != nil {
		return err
	}
	g.account = billing.New(g.log, g.tunnel.Total)
	g.closers = append(g.closers, func() error { g.saved(); return g.account.Close() })
	if err := g.account.Configure(g.cfg.Tariff(), g.cfg.MonthPath()); err != nil {
		return err
	}
	if err := g.openPort(); err != nil {
		return err
	}
	g.router = newRouter(g.registry)
	if err := g.openHost(); err != nil {
		return err
	}
	if g.secrets != nil {
		for server := range g.secrets.served {
			g.router.brokers[server.Port()] = true // what is opened are messages
		}
	}
	if err := g.setPeers(g.cfg); err != nil {
		return err
	}
	return g.dropStale()
}

// openServers opens the control socket and the addresses for metrics and page.
func (g *Gateway) openServers() (err error) {
	if control := config.ControlPath(g.cfg); control != "" {
		if g.control, err = listenControl(control); err != nil {
			return err
		}
		g.closers = append(g.closers, g.control.Close)
	}
	if g.cfg.Metrics != "" {
		if g.metrics, g.scrape, err = g.listenMetrics(g.cfg.Metrics); err != nil {
			return err
		}
		g.closers = append(g.closers, g.scrape.Close)
	}
	return g.openPage()
}

// openTunnel listens for peers, and is ready to call them.
func (g *Gateway) openTunnel() (err error) {
	tc := tunnel.Config{Key: g.key, Listen: g.cfg.Listen, Network: g.network, Logger: g.log, DialTimeout: dialTimeout, BackoffMax: backoffMax}
	tc.KeepAlive = g.cfg.Times().Keepalive
	tc.Repeat = g.cfg.Repeat.Duration
	if tc.Carriers, err = config.Transports(g.cfg); err != nil {
		return err
	}
	if tc.Peers, err = config.TunnelPeers(g.cfg, g.key); err != nil {
		return err
	}
	if g.tunnel, err = tunnel.New(tc); err != nil {
		return err
	}
	g.closers = append(g.closers, g.tunnel.Close)
	return nil
}

// openPort opens the device or the userspace stack, or, where it is alone, the router of
// guests.
func (g *Gateway) openPort() (err error) {
	if g.port != nil { // it was given
		return nil
	}
	c := g.cfg
	if c.TUN != nil {
		g.device, err = netstack.OpenTUN(netstack.TUNConfig{
			Name: c.TUN.Name, Addresses: config.List(c.TUN.Address), MTU: c.TUN.MTU,
			Offload: c.TUN.Offload == nil || *c.TUN.Offload, Fallback: g.fallback(),
			Metric: uint32(c.TUN.Metric), Standby: c.TUN.Plain(),
		})
		if err != nil {
			return err
		}
		g.port = g.device
		g.closers = append(g.closers, g.device.Close)
		return errors.Join(g.openAside(), g.openGuests())
	}
	if len(c.Forward) == 0 && c.Terminate == nil {
		return g.openGuests()
	}
	g.openVsock()
	if g.stack, err = netstack.NewStack(netstack.StackConfig{Addresses: config.List(c.Address), Memory: c.Memory.Connections}); err != nil {
		return err
	}
	g.port = g.stack
	g.closers = append(g.closers, g.stack.Close)
	if err := g.openGuests(); err != nil {
		return err
	}
	if err := g.terminate(c.Terminate); err != nil {
		return err
	}
	for _, f := range c.Forward {
		if err := g.forward(f); err != nil {
			return err
		}
	}
	return nil
}

// openAside opens the stack beside the device, where the gateway is a TLS server.
func (g *Gateway) openAside() (err error) {
	if len(g.fronts) == 0 {
		return nil
	}
	if g.aside, err = openAside(fronts(g.fronts), g.cfg.TUN.MTU, g.cfg.Memory.Connections); err != nil {
		return fmt.Errorf("[[tls]]: %w", err)
	}
	g.closers = append(g.closers, g.aside.Close)
	return nil
}

// terminate has connections to the addresses of [terminate] end in the stack; t is
// nil where there is no such table.
func (g *Gateway) terminate(t *Terminate) error {
	if t == nil {
		return nil
	}
	servers, sockets, err := config.TerminateTargets(t)
	if err != nil {
		return err
	}
	_, err = g.stack.Terminate(netstack.TerminateConfig{
		Prefixes: config.List(t.Prefixes), ProxyProtocol: t.Proxy, TLS: fronts(g.fronts), Via: g.via(sockets),
		Map: func(a netip.AddrPort) netip.AddrPort {
			if to, ok := servers[a]; ok {
				return to
			}
			return a
		},
	})
	if err != nil {
		return fmt.Errorf("[terminate]: %w", err)
	}
	return nil
}

// forward opens the local listener of a [[forward]].
func (g *Gateway) forward(f Forward) error {
	to, err := netip.ParseAddrPort(f.To)
	if err != nil {
		return fmt.Errorf("[[forward]]: to = %q: expected ADDR:PORT", f.To)
	}
	cfg := netstack.ForwardConfig{From: f.From, To: to, ProxyProtocol: f.Proxy, Changed: func(err error) { g.noteForward(f, err) }}
	switch from, ok, err := config.VsockFrom(&f); {
	case err != nil:
		return fmt.Errorf("[[forward]]: %w", err)
	case ok:
		g.listenVsock(&cfg, from)
	}
	if _, err = g.stack.Forward(context.Background(), cfg); err != nil {
		return fmt.Errorf("[[forward]]: %w", err)
	}
	return nil
}

// noteForward logs that a forward's server answers or, with err, does not.
func (g *Gateway) noteForward(f Forward, err error) {
	if err != nil {
		g.log.Warn("server does not answer, connections are refused until it does", "from", f.From, "to", f.To, "err", err)
		return
	}
	g.log.Info("server answers", "from", f.From, "to", f.To)
}

// newLane returns the runner of a peer's lane.
func (g *Gateway) newLane(p *peer, class tunnel.Class, cfg aggregate.Config) *lane.Lane {
	l := lane.Config{
		Peer: p.name, Class: class, Codec: cfg, Mismatch: &p.mismatch,
		Deliver:    func(packets [][]byte) { g.deliver(p, class, packets) },
		Budget:     p.budget,
		Meter:      &p.meter,
		Stall:      g.cfg.StallTime(),
		Clock:      func() time.Duration { return time.Since(g.since) },
		Queue:      fairqueue.New(config.QueueLimits(g.cfg)),
		StreamOnly: g.cfg.Datagrams != nil && !*g.cfg.Datagrams,
		Log:        g.log,
		Hello:      lane.NewHello(g.instance, g.stack != nil && g.guests == nil),
	}
	l.Self = lane.Identity{Program: version.Get().Short(), MTU: config.MTU(g.cfg), Wall: time.Now, Announce: class == tunnel.ClassMessages}
	if class == tunnel.ClassMessages {
		l.OnHello = func(instance [8]byte) { g.noteRun(p, instance) }
	}
	l.Hello.Limits = wire.Limits{} // by the budget
	if g.stack != nil {
		l.OnUp = g.stack.Retry
	}
	if c := g.secrets.config(); c != nil && class == tunnel.ClassMessages { // the lane of all servers that are named
		c.Trusted = func(from netip.Addr) bool { return g.router.holder(from).peer == p }
		l.TLS = seal.NewTable(*c, 0) // see propose
		l.Hello.Seals = true
	}
	l.Wake = p.tunnel.Wake
	l.Open = func(ctx context.Context) (lane.Stream, error) { return p.tunnel.Lane(ctx, class) }
	return lane.New(l)
}
