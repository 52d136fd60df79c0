package engine

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/seal"
	"sheaf/engine/internal/config"
	"sheaf/engine/internal/fairqueue"
	"sheaf/engine/internal/lane"
	"sheaf/engine/internal/limit"
	"sheaf/engine/internal/tlskeys"
	"sheaf/engine/version"
	"sheaf/engine/wire"
	"sheaf/tunnel"
)

// peerFactory creates peers, and connects their lanes to the tunnel and to the inbound path.
type peerFactory struct {
	cfg   *Config
	codec aggregate.Config
	// instance is random. It lets peers notice that this gateway has restarted.
	instance [8]byte
	clock    clock
	log      *slog.Logger

	memory  *limit.Ledger
	tlsKeys *tlskeys.Keys
	router  *router
	inbound *inbound
	local   *localSide
	changes *peerChanges
}

// newPeer returns a peer whose lanes are not running yet.
func (f *peerFactory) newPeer(name string, link *tunnel.Peer) *peer {
	p := &peer{name: name, clock: f.clock, tunnel: link, budget: f.memory.NewBudget()}
	for i := range p.lanes {
		p.lanes[i] = f.newLane(p, tunnel.Class(i))
	}
	return p
}

func (f *peerFactory) newLane(p *peer, class tunnel.Class) *lane.Lane {
	connectionsEndHere := f.local.userspaceMode && f.cfg.VM == nil
	open := func(ctx context.Context) (lane.Stream, error) {
		f.changes.add(p) // The previous epoch has ended.
		return p.tunnel.Lane(ctx, class)
	}
	up := func() {
		f.changes.add(p)
		f.local.laneUp()
	}
	l := lane.Config{
		Peer:       p.name,
		Class:      class,
		Open:       open,
		Wake:       p.tunnel.Wake,
		Queue:      fairqueue.New(config.QueueLimits(f.cfg)),
		Deliver:    func(packets [][]byte) { f.inbound.deliver(p, class, packets) },
		OnUp:       up,
		Hello:      lane.NewHello(f.instance, connectionsEndHere),
		Self:       lane.Identity{Program: version.Get().Short(), MTU: config.MTU(f.cfg), Wall: time.Now},
		Codec:      f.codec,
		StreamOnly: f.cfg.Datagrams != nil && !*f.cfg.Datagrams,
		Stall:      f.cfg.StallTime(),
		Mismatch:   &p.mismatch,
		Meter:      &p.meter,
		Budget:     p.budget,
		Clock:      f.clock.now,
		Log:        f.log,
	}
	l.Hello.Limits = wire.Limits{} // The lane derives its limits from the budget.
	if class != tunnel.ClassMessages {
		return lane.New(l)
	}
	l.Self.Announce = true
	l.OnHello = func(instance [8]byte) { f.checkForClone(p, instance) }
	if c := f.tlsKeys.SealConfig(); c != nil {
		c.Trusted = func(from netip.Addr) bool { return f.router.belongsTo(p.prefixMap.Load().Local(from), p) }
		l.TLS, l.Hello.Seals = seal.NewTable(*c, 0), true // The lane sizes the table for each epoch.
	}
	return lane.New(l)
}

// checkForClone warns if a Hello shows that two gateways use the peer's key.
func (f *peerFactory) checkForClone(p *peer, instance [8]byte) {
	link := p.tunnel.Status()
	if link.Remote == nil || instance == [8]byte{} { // The peer has gone, or it is only a diagnostic tool.
		return
	}
	p.symptoms.SetKey(link.Fingerprint)
	if at := p.symptoms.Hello(f.clock.now(), instance, link.Remote.String()); at != nil {
		f.log.Warn("cloned key: two gateways keep replacing each other's connection; give each its own key", "peer", p.name, "one", at[0], "other", at[1])
	}
}
