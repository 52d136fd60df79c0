package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/config"
	"sheaf/engine/internal/admin"
	"sheaf/engine/internal/adoption/adoptrelay"
	"sheaf/engine/internal/adoption/tlsterm"
	"sheaf/engine/internal/bridge"
	"sheaf/engine/internal/datapath/hosttcp"
	"sheaf/engine/internal/datapath/limit"
	"sheaf/engine/internal/datapath/split"
	"sheaf/engine/internal/datapath/tlskeys"
	"sheaf/engine/internal/fleet/enrol"
	"sheaf/engine/internal/fleet/refusal"
	"sheaf/engine/internal/fleet/settings"
	"sheaf/engine/internal/health/bypass"
	"sheaf/engine/internal/health/namewatch"
	"sheaf/engine/internal/observe/conntrack"
	"sheaf/engine/internal/observe/monitor"
	"sheaf/engine/internal/routing/hubs"
	"sheaf/engine/internal/routing/peers"
	"sheaf/engine/internal/routing/roster"
	"sheaf/engine/internal/routing/routes"
	"sheaf/engine/internal/routing/trial"
	"sheaf/engine/logs"
	"sheaf/internal/store/siteidentity"
	"sheaf/netstack"
	"sheaf/parsers"
	"sheaf/tunnel"
)

// Gateway connects a port to the lanes of its peers. It only wires its parts together: each part
// owns its state and its lock.
type Gateway struct {
	// own is the configuration at start-up, and cfg adds the hub's stored settings to it. Reload passes
	// changes directly to the parts.
	own, cfg *Config
	log      *slog.Logger
	clock    peers.Clock

	local    *localSide
	outbound *outbound
	inbound  *inbound
	router   *routes.Router
	routes   *routes.Editor
	guard    *refusal.Guard // It is nil unless the gateway has fallback routes.
	peers    *peers.Set
	roster   *roster.Roster
	tunnel   *tunnel.Tunnel
	host     *hostWatcher
	changes  *peers.Changes
	failover *hubs.Failover
	drainer  *hubs.Drainer
	// These two are nil unless the tunnel uses the host's network.
	names  *namewatch.Watcher
	bypass *bypass.Pacer

	hosts      *hosttcp.Terminator
	reflection *hosttcp.Reflection // reflection is nil unless the slim build has a TUN interface.
	split      *split.Proxy
	resets     *conntrack.Pacer[*peers.Peer]
	protocols  *parsers.Registry
	bindings   atomic.Pointer[[]string] // bindings is the protocols key in effect.
	site       *settings.Site           // site is nil without settings_from.
	steering   *steering
	bridge     *bridge.Server // bridge is nil unless the gateway has a configuration file, and uses the host's network.
	// firewallFault is nil until SetFirewallFault is called.
	firewallFault atomic.Pointer[string]
	// timing holds the delays that a reload or the hub has set.
	timing atomic.Pointer[aggregate.Config]

	tlsKeys    *tlskeys.Keys
	tlsServers tlsterm.Servers
	adoption   *adoptrelay.Hub
	identities *siteidentity.Sweeper
	memory     limit.ProcessBudget
	history    monitor.History
	admin      *admin.Server
	enrolment  *enrol.Server
	source     configSource
	life       lifeCycle
	closers    closers

	// reloadMu serialises calls to Reload, and guards site and the fields below.
	reloadMu sync.Mutex
	reloaded *Config // reloaded is own, as the last reload has changed it.
	key      tunnel.Key
	logLevel *slog.LevelVar // logLevel is nil until SetLogLevelVar is called.
}

// New sets up a gateway: its TUN interface, addresses, routes and sockets. Call [Gateway.Run] to
// carry packets and [Gateway.Close] to release everything. A [logs.Limiter] limits the log rate.
// A nil logger selects [slog.Default].
//
// The configuration may come from a file or a struct literal. If [config.Accept] refuses it, the error
// wraps [ErrConfig].
func New(cfg *Config, log *slog.Logger) (*Gateway, error) {
	limiter := logs.NewLimiter(cmp.Or(log, slog.Default()).Handler())
	g, err := NewOn(cfg, slog.New(limiter), nil, nil)
	if err != nil {
		limiter.Flush()
		return nil, err
	}
	g.closers = slices.Insert(g.closers, 0, func() error { limiter.Flush(); return nil })
	return g, nil
}

// NewOn is like [New], but uses the given port instead of the configured one and the given network
// instead of the host's. Either may be nil. The log rate is not limited.
//
// The port is closed exactly once: by NewOn if that fails, or else by [Gateway.Run] or [Gateway.Close].
func NewOn(cfg *Config, log *slog.Logger, port Port, network tunnel.Network) (*Gateway, error) {
	cfg, err := config.Accept(cfg)
	if err != nil {
		if port != nil {
			_ = port.Close() // The configuration's error matters more.
		}
		return nil, err
	}
	log = cmp.Or(log, slog.Default())
	g := &Gateway{own: cfg, cfg: cfg, reloaded: cfg, log: log, clock: peers.Clock{Start: time.Now()}, local: newLocalSide(cfg, port, log)}
	if err := g.setUp(network); err != nil {
		return nil, errors.Join(err, g.Close())
	}
	return g, nil
}

// Run carries packets until ctx ends or the port fails. If a step of the stop hangs, Run goes on without it, and
// returns an error. A gateway runs only once.
func (g *Gateway) Run(ctx context.Context) error {
	if err := g.life.begin(); err != nil {
		return err
	}
	if err := g.tunnel.Start(); err != nil {
		return err
	}
	// Split mode needs the lanes and the ports to deliver what it holds, so they stop after it.
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	closeHosts, stopSteering, stopSite := g.startTerminator(), g.startSteering(), g.startSite()
	var parts sync.WaitGroup
	g.peers.Start(running)
	parts.Go(func() { g.roster.Watch(running) })
	parts.Go(func() { g.enrolment.Watch(running) })
	parts.Go(func() { g.identities.Run(running) })
	parts.Go(func() { g.guard.Run(running, g.hasBadPeerFile) })
	parts.Go(func() { g.sample(running) })
	parts.Go(func() { g.admin.Serve(running, controller{g}) })
	if netstack.HasStack {
		parts.Go(func() { g.tlsServers.Watch(running) })
	}
	parts.Go(func() { g.adoption.Run(running) })
	parts.Go(g.carryAdopted)
	parts.Go(g.carryPacketLegs)
	parts.Go(func() { g.host.watch(running, g.tunnel, g.site) })
	parts.Go(func() { g.local.maintain(running) })
	parts.Go(func() { g.failover.Run(running) })
	parts.Go(func() { g.drainer.Watch(running) })
	parts.Go(func() { g.names.Run(running) })
	parts.Go(func() { g.resets.Run(running) })

	inputs := g.local.inputs()
	for _, in := range inputs[1:] {
		parts.Go(func() { _ = g.outbound.run(in) }) // These ports fail only when they are closed.
	}
	portFailed := make(chan error, 1)
	parts.Go(func() { portFailed <- g.outbound.run(inputs[0]) })
	var err error
	select {
	case <-ctx.Done():
	case err = <-portFailed:
	}
	switch {
	case ctx.Err() != nil && isClosed(err):
		err = nil
	case err != nil && g.life.isClosed.Load():
		err = errClosedDuringRun
	}

	// The drain needs the rules, because the devices' acknowledgements would otherwise take the direct path. The rules
	// go right after it, so that nothing that hangs later can keep the devices from that path.
	stop := shutdown{log: g.log}
	stop.step("stopping the site's settings", stopSite)
	stop.step("refusing new connections", g.steering.site().Close)
	drainEnd := time.Now().Add(split.MaxDrain)
	stop.stepWithin("delivering the waiting messages", split.MaxDrain+stepTimeout, g.drainSplit)
	stop.step("removing the rules for adopted servers", stopSteering)
	stop.step("closing the split connections", closeHosts)
	stop.stepWithin("delivering the relayed messages", split.MaxDrain+stepTimeout, func() { g.drainRelays(drainEnd) })
	cancel()
	// The ports close before the tunnel, so that the resets of local connections are still read.
	stop.step("closing the ports", g.local.closePorts)
	stop.step("closing the tunnel", func() { _ = g.tunnel.Close() })
	stop.step("stopping the gateway's tasks", parts.Wait)
	stop.step("stopping the lanes", g.peers.Wait)
	return cmp.Or(err, stop.err)
}

// Close releases everything that New acquired. It may be called more than once, and it ends a [Gateway.Run]
// without delivering the messages that wait.
func (g *Gateway) Close() error {
	g.life.closeMu.Lock()
	defer g.life.closeMu.Unlock()
	g.life.isClosed.Store(true)
	stop := shutdown{log: g.log}
	return errors.Join(g.local.closers.close(&stop), g.closers.close(&stop), stop.err)
}

// Addr returns the address on which the gateway listens for peers, or nil.
func (g *Gateway) Addr() net.Addr { return g.tunnel.Addr() }

// Memory returns how much memory the peers and connections take, and whether there is room for more.
func (g *Gateway) Memory() MemoryStatus {
	m := g.memory.Status()
	m.RefusesPeers = m.RefusesPeers && g.cfg.Listen != ""
	m.RefusesSplit = g.split.IsFull()
	return m
}

// SetMemoryLimit sets the soft memory limit of the process in bytes. Zero means no limit.
// A Gateway starts with the configured limit. The caller chooses a default and informs
// the garbage collector.
func (g *Gateway) SetMemoryLimit(bytes int64) { g.memory.SetLimit(bytes) }

// SetLiveMemory reports the bytes that the process still used after its latest garbage collection. All
// of them then count against the limit. Without it, a Gateway counts only its peers and connections.
func (g *Gateway) SetLiveMemory(bytes int64) { g.memory.SetMeasured(bytes) }

// Probe takes and releases every lock on a packet's path, so it blocks while the gateway is stuck.
// It is meant for a watchdog. It sends nothing, and a peer that is down does not delay it.
func (g *Gateway) Probe() {
	g.outbound.probe()
	g.local.probe()
	for _, p := range g.peers.Active() {
		p.Probe()
	}
}

// Ping measures the round-trip time of each lane to the named peer. It returns an error only if
// there is no such peer. Lanes that do not reply are reported in the result.
func (g *Gateway) Ping(ctx context.Context, name string) (Ping, error) {
	p, err := g.peers.Find(name)
	if err != nil {
		return Ping{}, err
	}
	return p.Ping(ctx), nil
}

// Try tests the path to a TCP server with a connection that carries no data. A server in a peer's
// subnets is dialed through the tunnel. A server at this end is dialed directly, and is checked
// against the reach setting of each peer. A port of CoAP or MQTT-SN also gets that protocol's ping over UDP.
func (g *Gateway) Try(ctx context.Context, server netip.AddrPort) Trial {
	return trial.Run(ctx, g.trialParts(), server)
}

func (g *Gateway) trialParts() trial.Gateway {
	return trial.Gateway{
		Config: g.cfg, Router: g.router, Peers: g.peers, Prober: &g.local.prober, Hosts: g.hosts, Adopted: g.steering.hubFor,
		Stack: g.local.stack, HasTUN: g.local.tun != nil, Bindings: *g.bindings.Load(),
	}
}

// SetDraining starts or ends a drain. A draining hub disconnects and refuses all peers without an
// endpoint, so that they move to their other hubs. A drain outlasts a reload, but not the process.
func (g *Gateway) SetDraining(draining bool) error {
	if g.cfg.Listen == "" {
		return errors.New("this gateway does not listen, so it has no sites to drain: run the command on the hub")
	}
	g.drainer.SetDraining(draining)
	return nil
}

// Routes returns the routes, sorted by prefix.
func (g *Gateway) Routes() []Route { return g.routes.List() }

// AddRoute routes a prefix to a peer and allows the peer to send from it, until the next reload.
func (g *Gateway) AddRoute(r Route) error { return g.routes.Add(r) }

// DelRoute removes a route until the next reload. An empty r.Peer matches any peer.
// The prefix may then be among the [Gateway.RefusedSubnets].
func (g *Gateway) DelRoute(r Route) error { return g.routes.Remove(r) }

var errNoGuests = fmt.Errorf("%w: the gateway's configuration has no [vm] table", ErrPort)

// Ports returns the status of the VM ports.
func (g *Gateway) Ports() ([]PortStatus, error) {
	if !g.local.hasGuests() {
		return nil, errNoGuests
	}
	return g.local.guests.Status().Ports, nil
}

// AddPort adds a VM port until the next reload. Adding an identical port again does nothing.
func (g *Gateway) AddPort(p VMPort) error {
	if !g.local.hasGuests() {
		return errNoGuests
	}
	return g.local.guests.AddPort(p)
}

// DelPort removes a VM port. A configured port returns at the next reload, or when its file changes.
func (g *Gateway) DelPort(name string) error {
	if !g.local.hasGuests() {
		return errNoGuests
	}
	return g.local.guests.DelPort(name)
}
