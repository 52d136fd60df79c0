package tunnel

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"sheaf/tunnel/internal/addrbook"
	"sheaf/tunnel/internal/liveness"
	"sheaf/tunnel/internal/socket"
)

// maxWaiting is how many of a peer's connections per transport may wait for their first lane.
// One more evicts the oldest. Released versions run this many handshakes at a time.
const maxWaiting = 12

// A Peer is another gateway, with its connections and lanes.
type Peer struct {
	t       *Tunnel
	name    string
	cfg     atomic.Pointer[PeerConfig] // It is replaced under mu.
	ctx     context.Context            // It ends when the peer is closed.
	cancel  context.CancelFunc
	account socket.Account
	inbound *rate.Limiter // It limits the connections that the peer dials.

	activity    activity
	silent      atomic.Bool
	pathChanged [NumClasses]chan struct{}

	mu       sync.Mutex
	closed   bool
	active   bool // The supervisor has been started.
	onActive []func()
	mode     Mode
	reported phase         // It is what Config.OnChange was last called for.
	changed  chan struct{} // It is closed and replaced to wake the callers of Lane.
	machine  *liveness.Machine
	dialer   dialer
	journal  journal
	conns    connSet
	contest  contest
	waiting  []connection // The peer has dialed these and not yet opened a lane on them.
	classes  [NumClasses]classState
	epoch    uint64 // The number of the last lane that this end opened.
}

// A classState holds the lanes of one class.
type classState struct {
	offered *Lane // It is open, and Peer.Lane has not returned it yet.
	active  *Lane
	waiters int
	retired bool // Peer.Lane has yet to return ErrStandby.
	pace    pacer
}

func newPeer(t *Tunnel, cfg PeerConfig) *Peer {
	p := &Peer{
		t: t, name: cfg.Name, changed: make(chan struct{}),
		inbound: rate.NewLimiter(rate.Every(inboundEvery), inboundBurst),
		machine: liveness.New(time.Now(), t.cfg.liveness()),
		journal: journal{log: t.cfg.Logger, peer: cfg.Name},
	}
	p.ctx, p.cancel = context.WithCancel(t.ctx)
	p.machine.SetMetered(t.metered)
	p.activity.init()
	for class := range p.pathChanged {
		p.pathChanged[class] = make(chan struct{}, 1)
	}
	p.cfg.Store(cfg.clone())
	p.dialer.init(p)
	t.keyring.Replace(nil, cfg.Fingerprints)
	last := t.book.Get(p.name).Remote
	if last.IsValid() {
		t.networks.Add(p.name, last.Addr())
	}
	if cfg.Endpoint != "" || last.IsValid() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.activate()
	}
	return p
}

// Name returns the configured name.
func (p *Peer) Name() string { return p.name }

// Lane returns a lane of the class whose epoch is new at both ends. It blocks until there is
// one, and has the endpoint dialed if that is needed. It resets the previous lane of the
// class, so only one goroutine should ask for each class. Whichever end opens them, 8 lanes
// of a class may follow at once, and then two per second.
//
// The error matches [ErrClosed], [ErrStandby], or that of ctx with the last failure to connect.
func (p *Peer) Lane(ctx context.Context, class Class) (*Lane, error) {
	op := "open " + class.String() + " lane"
	if class >= NumClasses {
		return nil, &PeerError{p.name, op, ErrConfig}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &p.classes[class]
	if s.active != nil {
		p.endLane(s.active, ReasonSuperseded, &ResetError{Reason: ReasonSuperseded})
	}
	s.waiters++
	defer func() { s.waiters-- }()
	for !p.closed {
		if err := ctx.Err(); err != nil {
			if last := p.journal.lastErr; last != nil {
				err = fmt.Errorf("%w; last failure: %w", err, last)
			}
			return nil, &PeerError{p.name, op, err}
		}
		if s.retired {
			s.retired = false
			return nil, &PeerError{p.name, op, ErrStandby}
		}
		wait := time.Until(s.pace.ready())
		if s.offered != nil {
			wait = time.Until(s.pace.allowed())
		}
		switch c := p.conns.byClass[class]; {
		case wait <= 0 && s.offered != nil:
			s.active, s.offered = s.offered, nil
			s.pace.started(time.Now())
			return s.active, nil
		case wait <= 0 && c != nil && c.info().dialed && c.info().multiplexed():
			p.openOn(ctx, c, class)
		default:
			p.activity.wake()
			p.await(ctx, wait)
		}
	}
	return nil, &PeerError{p.name, op, ErrClosed}
}

// await releases mu until something changes, ctx ends, or a positive wait has passed.
func (p *Peer) await(ctx context.Context, wait time.Duration) {
	var expired <-chan time.Time
	if wait > 0 {
		expired = time.After(wait)
	}
	changed := p.changed
	p.mu.Unlock()
	defer p.mu.Lock()
	select {
	case <-changed:
	case <-expired:
	case <-ctx.Done():
	}
}

// broadcast wakes the callers of Lane and the supervisor. The caller holds mu.
func (p *Peer) broadcast() {
	close(p.changed)
	p.changed = make(chan struct{})
	p.activity.wake()
}

// nextHeader numbers a lane that this end opens. The caller holds mu.
func (p *Peer) nextHeader(class Class) header {
	p.epoch++
	return header{class: class, instance: p.t.instance, epoch: p.epoch}
}

// openOn opens and offers a lane on a connection in use. It releases mu meanwhile.
func (p *Peer) openOn(ctx context.Context, c connection, class Class) {
	h := p.nextHeader(class)
	p.mu.Unlock()
	l, err := c.open(ctx, h)
	p.mu.Lock()
	switch {
	case err == nil && p.conns.has(c):
		p.classes[class].offered = l
	case err == nil:
		l.stream.abort(ReasonSuperseded)
	case ctx.Err() == nil:
		p.disconnect(c, resetOf(err))
	}
}

// expect registers a connection that the peer dialed, until it gets a lane or ends.
func (p *Peer) expect(c connection) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.checkKeys(c); err != nil {
		return err
	}
	if !p.inbound.Allow() {
		return ReasonLimit
	}
	same := slices.DeleteFunc(slices.Clone(p.waiting), func(o connection) bool { return o.info().carrier != c.info().carrier })
	if len(same) == maxWaiting {
		p.disconnect(same[0], &ResetError{Reason: ReasonSuperseded})
	}
	p.waiting = append(p.waiting, c)
	return nil
}

// checkKeys returns the reason why c cannot be this peer's connection, or nil. The caller
// holds mu, so a connection with a revoked key is either refused or seen by reconfigure.
func (p *Peer) checkKeys(c connection) error {
	if p.closed {
		return ReasonShutdown
	}
	if p.mode == ModeStandby {
		return ReasonStandby
	}
	if k := c.info().keys; !p.t.identity.Load().Has(k.own) || !slices.Contains(p.cfg.Load().Fingerprints, k.peer) {
		return ReasonKey
	}
	return nil
}

// check returns the reason why c may not carry the lane with header h. The caller holds mu.
func (p *Peer) check(c connection, h header) error {
	if err := p.checkKeys(c); err != nil {
		return err
	}
	if why := c.info().dropped; why != nil {
		return why
	}
	if !c.info().dialed && !p.conns.has(c) && !slices.Contains(p.waiting, c) {
		return ReasonSuperseded
	}
	return p.conns.check(c, h)
}

// install makes c the connection for the class in h, and offers its lane l unless that is
// nil. The caller holds mu.
func (p *Peer) install(c connection, h header, l *Lane) error {
	if err := p.check(c, h); err != nil {
		return err
	}
	if !p.conns.has(c) {
		p.replaceRivals(c, h.class)
		p.connected(c)
	}
	p.conns.add(c, h)
	s := &p.classes[h.class]
	for _, old := range []*Lane{s.active, s.offered} {
		if old != nil {
			p.endLane(old, ReasonSuperseded, &ResetError{Reason: ReasonSuperseded})
		}
	}
	s.offered = l
	p.broadcast()
	return nil
}

// replaceRivals ends the connections that c replaces. If the peer is silent, that is all.
func (p *Peer) replaceRivals(c connection, class Class) {
	rivals := p.conns.rivals(c, class)
	if p.silent.Load() {
		rivals = p.conns.all()
	}
	for _, rival := range rivals {
		why := ReasonSuperseded
		if p.t.cfg.transport(c.info().carrier) < p.t.cfg.transport(rival.info().carrier) {
			why = ReasonMoved
		}
		p.conns.remove(rival)
		p.disconnect(rival, &ResetError{Reason: why})
	}
}

// connected records a new connection. The caller holds mu.
func (p *Peer) connected(c connection) {
	i, remote := c.info(), c.RemoteAddr()
	i.since = time.Now()
	p.waiting = slices.DeleteFunc(p.waiting, func(o connection) bool { return o == c })
	if i.multiplexed() {
		for class := range p.classes {
			p.classes[class].pace.hurry()
		}
	}
	if p.conns.first() == nil {
		p.t.cfg.Logger.Log(p.ctx, p.logLevel(), "peer connected", "peer", p.name, "carrier", i.carrier.String(),
			"remote", remote.String(), "dialed", i.dialed, "failed_attempts", p.journal.attempts)
	}
	p.silent.Store(false)
	p.activate()
	p.t.connected.set(p, true)
	p.journal.up(i.carrier)
	p.machine.Connected(i.since, p.t.cfg.transport(i.carrier), i.dialed)
	p.machine.SetReconnectWindow(i.window)
	p.dialer.connected(c)
	p.remember(c)
}

// remember records the address at which the peer has authenticated.
func (p *Peer) remember(c connection) {
	e := addrbook.Entry{Remote: socket.AddrPort(c.RemoteAddr())}
	p.t.networks.Add(p.name, e.Remote.Addr())
	switch endpoint := p.cfg.Load().Endpoint; {
	case c.info().dialed:
		e.Endpoint = endpoint
	case endpoint != "":
		return // The address to dial is worth more than the one that the peer came from.
	case c.info().carrier == QUIC:
		e.Local = socket.IP(c.LocalAddr())
	default:
		e = addrbook.Entry{} // The kernel resets a TCP connection when this process dies.
	}
	if _, err := netip.ParseAddrPort(e.Endpoint); err != nil { // An IP endpoint needs no entry.
		p.t.book.Put(p.name, e)
	}
}

// disconnect ends a connection and its lanes. The caller holds mu.
func (p *Peer) disconnect(c connection, why *ResetError) {
	p.forget(c, why)
	for _, s := range p.classes {
		for _, l := range []*Lane{s.active, s.offered} {
			if l != nil && l.conn == c {
				p.endLane(l, why.Reason, why)
			}
		}
	}
	if i := c.info(); i.dropped == nil { // Otherwise a later reason could overtake the first.
		i.dropped = why
		p.t.spawn(func() { c.close(why) })
	}
}

// forget removes a connection from the peer's tables. The caller holds mu.
func (p *Peer) forget(c connection, err error) {
	p.waiting = slices.DeleteFunc(p.waiting, func(o connection) bool { return o == c })
	if !p.conns.has(c) {
		return
	}
	p.conns.remove(c)
	if p.conns.first() == nil {
		p.silent.Store(false)
		p.t.connected.set(p, false)
		p.journal.down(err)
		p.machine.Disconnected(time.Now(), causeOf(err))
		if d, ok := errors.AsType[*Deferral](err); ok && resetOf(err).Remote {
			p.deferredBy(time.Now(), d)
		}
		if !p.closed {
			p.t.cfg.Logger.Log(p.ctx, p.logLevel(), "peer disconnected", "peer", p.name, "err", err)
		}
	}
	p.broadcast()
}

// endLane resets a lane unless it has already ended, and forgets it. The caller holds mu.
func (p *Peer) endLane(l *Lane, code Reason, err error) {
	if l.ended.CompareAndSwap(nil, &laneEnd{err}) {
		l.stream.abort(code)
	}
	s := &p.classes[l.class]
	if s.active == l {
		s.active = nil
	}
	if s.offered == l {
		s.offered = nil
	}
	if !l.conn.info().multiplexed() {
		p.forget(l.conn, l.ended.Load().err)
	}
}

// logLevel keeps the log quiet while the two ends decline each other's lanes. Connections
// then come and go until one end is upgraded, and the cause has already been logged.
func (p *Peer) logLevel() slog.Level {
	if slices.ContainsFunc(p.classes[:], func(s classState) bool { return s.pace.pause > 0 }) {
		return slog.LevelDebug
	}
	return slog.LevelInfo
}

// reconfigure applies new settings or a new key of this gateway. It ends the connections
// whose keys are no longer valid or have just been replaced, and lets the peer be dialed without delay.
func (p *Peer) reconfigure(cfg PeerConfig, rekeyed bool) {
	p.mu.Lock()
	old := p.cfg.Swap(cfg.clone())
	p.t.keyring.Replace(old.Fingerprints, cfg.Fingerprints)
	revoked := slices.DeleteFunc(slices.Concat(p.conns.all(), p.waiting), func(c connection) bool {
		return p.checkKeys(c) == nil && (!rekeyed || c.info().keys.own == p.t.Fingerprint())
	})
	for _, c := range revoked {
		p.disconnect(c, &ResetError{Reason: ReasonKey})
	}
	if old.Endpoint != cfg.Endpoint {
		p.dialer.setEndpoint(cfg.Endpoint)
		p.activate()
	}
	p.dialer.stop()
	p.journal.attempts, p.journal.logged, p.journal.causes = 0, nil, [Plain + 1]error{}
	p.machine.Reconfigured(time.Now())
	p.broadcast()
	p.mu.Unlock()
	for _, c := range revoked {
		c.close(ReasonKey) // The peer must hear of it before the listener changes its key.
	}
}

// close ends all connections and lets no new one begin.
func (p *Peer) close(why Reason) {
	p.cancel()
	p.mu.Lock()
	p.closed = true
	conns := slices.Concat(p.conns.all(), p.waiting)
	for _, s := range p.classes {
		if s.active != nil {
			p.endLane(s.active, why, ErrClosed)
		}
	}
	for _, c := range conns {
		p.forget(c, ErrClosed)
	}
	p.broadcast()
	p.mu.Unlock()
	for _, c := range conns {
		c.close(why)
	}
}
