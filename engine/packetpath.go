package engine

import (
	"context"
	"crypto/rand"
	"runtime"
	"sync"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/config"
	"sheaf/engine/internal/datapath/icmplimit"
	"sheaf/engine/internal/host/underlay"
	"sheaf/engine/internal/observe/advice"
	"sheaf/engine/internal/observe/conntrack"
	"sheaf/engine/internal/routing/peers"
	"sheaf/internal/base/lifecycle"
	"sheaf/netstack"
	"sheaf/tunnel"
)

// A packetPath carries packets between the local ports and the peers:
//
//	local -> outbound -> a peer's lane: queue, encode -> tunnel
//	local <- inbound  <- a peer's lane: decode        <- tunnel
//
// It opens nothing until listen and local.open are called, and carries nothing until start is.
type packetPath struct {
	*env
	local    *localSide
	outbound *outbound
	inbound  *inbound
	peers    *peers.Set
	factory  *peerFactory
	// changes collects the peers whose tunnel or lanes have changed their state.
	changes *peers.Changes

	// listen sets these two. underlay keeps the tunnel's sockets out of the TUN interface, and is nil without one.
	tunnel   *tunnel.Tunnel
	underlay *underlay.Network
}

// newPacketPath connects the parts of the path. openTLS returns the table for a peer's decrypted connections, or nil.
func newPacketPath(local *localSide, set *peers.Set, t *termination, openTLS func(*peers.Peer) *seal.Table) (*packetPath, error) {
	e := local.env
	codec, err := config.Lane(e.cfg, e.protocols)
	if err != nil {
		return nil, err
	}
	codec.Pool = aggregate.NewPool(new(sync.Mutex), runtime.GOMAXPROCS(0))
	p := &packetPath{
		env: e, local: local, peers: set, changes: peers.NewChanges(),
		outbound: &outbound{clock: e.clock, router: e.router, local: local, hosts: t.hosts, split: t.split, detour: noDetour{}, icmpLimit: icmplimit.New()},
		inbound:  &inbound{clock: e.clock, router: e.router, local: local, split: t.split, detour: noDetour{}, log: e.log},
	}
	p.factory = &peerFactory{
		env: e, codec: codec, rules: advice.NewRules(codec.Registry),
		inbound: p.inbound, local: local, changes: p.changes, split: t.split, openTLS: openTLS,
	}
	rand.Read(p.factory.instance[:])
	return p, nil
}

// listen opens the tunnel, which accepts no peer until start is called. The argument says which peers it may then accept.
func (p *packetPath) listen(tc tunnel.Config) (err error) {
	tc.Key, tc.Listen, tc.Network, tc.Logger, tc.Paused = p.startKey, p.cfg.Listen, p.network, p.log, true
	tc.KeepAlive, tc.Repeat, tc.Metered = p.cfg.Times().Keepalive, p.cfg.Repeat.Duration, p.cfg.Profile == ProfileMetered
	tc.StateFile, tc.WatchInitiators = config.StatePath(p.cfg, p.startKey.Fingerprint()), p.cfg.TUN.ConnectedRoutes()
	tc.Registry = p.peers.ForTunnel(p.factory.newPeer)
	tc.OnChange = func(link *tunnel.Peer) { p.changes.Add(p.peers.ByName(link.Name())) }
	if tc.Carriers, err = config.Transports(p.cfg); err != nil {
		return err
	}
	if p.network == nil && p.local.opensTUN() {
		p.underlay = underlay.New()
		tc.Network = p.underlay
	}
	p.tunnel, err = tunnel.New(tc)
	return err
}

// allowDials must be called once the TUN interface has its routes, or will never get them.
func (p *packetPath) allowDials() {
	if p.underlay != nil {
		p.underlay.Attach(p.local.tun)
	}
}

// setDetour must be called during the set-up, before another goroutine can use the path.
func (p *packetPath) setDetour(d detour) { p.outbound.detour, p.inbound.detour = d, d }

// start carries packets until the ports are closed and the group has stopped. The channel gets the main port's error.
func (p *packetPath) start(tasks *lifecycle.Group) (portFailed <-chan error, err error) {
	if err := p.tunnel.Start(); err != nil {
		return nil, err
	}
	p.peers.Start(tasks.Context())
	tasks.Start(p.local.maintain)
	inputs, failed := p.local.inputs(), make(chan error, 1)
	for _, in := range inputs[1:] {
		tasks.Start(func(context.Context) { _ = p.outbound.run(in) }) // These ports fail only when they are closed.
	}
	tasks.Start(func(context.Context) { failed <- p.outbound.run(inputs[0]) })
	return failed, nil
}

// carry sends the packets of a further stack until that is closed. The stack may be nil.
func (p *packetPath) carry(stack *netstack.Stack, from origin) {
	if stack != nil {
		_ = p.outbound.run(input{stack, from}) // The port fails only when it is closed.
	}
}

// Close closes the tunnel. The ports have their own closers.
func (p *packetPath) Close() error { return p.tunnel.Close() }

// configureDelays applies the profile and the batching delays.
func (p *packetPath) configureDelays(cfg *Config) {
	timing, _ := config.Lane(cfg, nil) // This was validated earlier.
	p.factory.timing.Store(&timing)
	p.tunnel.SetMetered(cfg.Profile == ProfileMetered)
}

// probe takes and releases every lock on a packet's path.
func (p *packetPath) probe() {
	p.outbound.route(fromHost)
	_ = p.local.write(nil)
	for _, peer := range p.peers.Active() {
		peer.Probe()
	}
}

// resetConnection resets a host's connection at both its ends. An end that expects another sequence number answers
// with an ACK (RFC 5961 section 3.2), and the other end then resets it.
func (p *packetPath) resetConnection(c conntrack.Conn) {
	from := fromHost
	if p.local.hasGuests() && p.local.guests.Spoofed(c.Local.Addr()) {
		from = fromGuests
	}
	p.outbound.route(from, netstack.AppendReset(nil, c.Local, c.Remote, c.RemoteExpects))
	_ = p.local.write([][]byte{netstack.AppendReset(nil, c.Remote, c.Local, c.LocalExpects)}) // The port fails only when it is closed.
}
