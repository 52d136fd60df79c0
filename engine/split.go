package engine

import (
	"errors"
	"fmt"
	"net/netip"
	"sync"

	"sheaf/engine/config"
	"sheaf/engine/internal/split"
	"sheaf/internal/split/hold"
	"sheaf/netstack"
	"sheaf/parsers"
)

const whyRedirect = "the slim build needs redirect in [split], and a firewall rule; see docs/split.md"

// lacksRedirect reports whether this build has no way to take the connections that [split] covers.
func lacksRedirect(cfg *Config) bool {
	return !netstack.HasStack && cfg.Split != nil && cfg.Split.Redirect == 0
}

// openSplit starts the proxy of split mode, if the configuration has a [split] table. The ports are
// those of pub-sub servers.
func (g *Gateway) openSplit(protocols *parsers.Registry, ports []uint16) (err error) {
	if g.cfg.Split == nil {
		return nil
	}
	terminated := make(map[netip.AddrPort]split.Termination)
	g.tlsServers.EachAtSite(func(server, to netip.AddrPort, front *netstack.TLSFront) {
		terminated[server] = split.Termination{Front: front, To: to}
	})
	if !netstack.HasStack && len(terminated) > 0 {
		return errors.New("[[tls]]: the slim build has no TLS server; install the full build")
	}
	if lacksRedirect(g.cfg) {
		g.log.Warn("using packet mode instead of split mode", "why", whyRedirect)
		return nil
	}
	settings := hold.Settings{Burst: g.cfg.Times().Window}
	settings.Window, settings.ConfirmWindow = g.cfg.SplitWindows()
	if settings.Urgent, err = hold.ParseFilters(g.cfg.Split.Urgent); err != nil {
		return fmt.Errorf("[split]: urgent = %w", err)
	}
	cfg := split.Config{
		Policy: hold.NewPolicy(settings, protocols), Heartbeat: g.cfg.SplitHeartbeat(), Ports: ports, TLS: terminated,
		MTU: config.MTU(g.cfg), Memory: g.cfg.Memory.Connections, Route: g.splitPeer, Clock: g.clock.Now, Log: g.log,
		Redirect: uint16(g.cfg.Split.Redirect), NoStack: !netstack.HasStack, IsOwn: g.router.IsOwn,
	}
	if cfg.Servers, err = config.SplitServers(g.cfg.Split); err != nil {
		return err
	}
	if g.split, err = split.New(cfg); err != nil {
		return fmt.Errorf("[split]: %w", err)
	}
	g.closers.push(g.split.Close)
	return nil
}

// splitPeer returns the split connections of a server's next hop, or nil.
func (g *Gateway) splitPeer(server netip.Addr) *split.Peer {
	if route := g.peers.ByAddr(server); route != nil && route.NextHop != nil {
		return route.NextHop.Split
	}
	return nil
}

// startSplit passes the proxy's packets to the hosts, and returns the function that ends that. It first
// sends the messages that wait and closes the connections. A second caller waits for the first.
func (g *Gateway) startSplit() (stop func()) {
	if g.split == nil {
		return func() {}
	}
	var reader sync.WaitGroup
	reader.Go(g.split.AcceptRedirected)
	if netstack.HasStack {
		reader.Go(func() {
			// The port fails only when it is closed, and like any router the gateway drops what a link rejects.
			_ = readPort(g.split, func(packets [][]byte) { _ = g.local.write(packets) })
		})
	}
	stopping, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		<-stopping
		var drains sync.WaitGroup
		for _, p := range g.peers.Active() {
			drains.Go(p.Split.Drain)
		}
		drains.Wait()
		_ = g.split.Close()
		reader.Wait()
	}()
	begin := sync.OnceFunc(func() { close(stopping) })
	return func() {
		begin()
		<-stopped
	}
}
