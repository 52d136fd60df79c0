package tunnel

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/tunnel/internal/liveness"
	"sheaf/tunnel/internal/socket"
)

// A Peer is another gateway, with its connections and lanes.
type Peer struct {
	t        *Tunnel
	name     string
	cfg      atomic.Pointer[PeerConfig] // It is replaced under mu.
	ctx      context.Context            // It ends when the peer is closed.
	cancel   context.CancelFunc
	account  socket.Account
	activity activity

	// The parts below share mu, because one event usually changes several of them.
	mu         sync.Mutex
	closed     bool
	mode       Mode
	machine    *liveness.Machine // It decides when to ping, probe and dial.
	supervisor supervisor        // It runs the machine.
	dialer     dialer            // It makes connections.
	gate       gate              // It checks them, and those that the peer makes.
	conns      connTable         // It holds those in use.
	lanes      laneTable         // It holds their lanes.
	failureLog failureLog        // It records failures.
}

func newPeer(t *Tunnel, cfg PeerConfig) *Peer {
	p := &Peer{
		t: t, name: cfg.Name,
		machine:    liveness.New(time.Now(), t.cfg.liveness(), rand.NewPCG(rand.Uint64(), rand.Uint64())),
		failureLog: failureLog{log: t.cfg.Logger, peer: cfg.Name},
	}
	p.ctx, p.cancel = context.WithCancel(t.ctx)
	p.machine.SetMetered(t.metered)

	p.supervisor.peer = p
	p.conns.peer = p
	p.activity.init()
	p.gate.init(p)
	p.lanes.init(p)
	p.cfg.Store(clonePeer(cfg))
	p.dialer.init(p)

	t.keyring.Replace(nil, cfg.Fingerprints)
	last := t.book.Get(p.name).Remote
	if last.IsValid() {
		t.networks.Add(p.name, last.Addr())
		p.machine.DelayNotify(notifyDelay(t.book.Len()))
	}

	// A peer that can be neither dialed nor notified needs no supervisor until it connects.
	if cfg.Endpoint != "" || last.IsValid() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.supervisor.activate()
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

	l, err := p.lanes.next(ctx, class)
	if err != nil {
		return nil, &PeerError{p.name, op, err}
	}
	return l, nil
}

// AfterActive runs f in its own goroutine as soon as the peer has an endpoint, a remembered
// address or its first connection. Until then the peer has no goroutine or timer, and the caller
// need not wait for its lanes either.
func (p *Peer) AfterActive(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.supervisor.onActive = append(p.supervisor.onActive, f)
	if p.supervisor.active {
		p.supervisor.activate()
	}
}

// Wake reports that hosts have traffic for a peer that is silent or down. The peer is probed
// at once, within a rate limit. Wake is cheap enough to be called for each packet.
func (p *Peer) Wake() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.machine.Wake(time.Now()) {
		p.activity.wake()
	}
}

// event runs f under mu and then wakes the supervisor. It does nothing once ctx
// has ended, so the results of cancelled work are discarded.
func (p *Peer) event(ctx context.Context, f func(now time.Time)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if ctx.Err() == nil {
		f(time.Now())
		p.activity.wake()
	}
}

// reconfigure applies new settings or a new key of this gateway. It ends the connections
// whose keys are no longer valid or have just been replaced, and lets the peer be dialed without delay.
func (p *Peer) reconfigure(cfg PeerConfig, rekeyed bool) {
	p.mu.Lock()
	old := p.cfg.Swap(clonePeer(cfg))
	p.t.keyring.Replace(old.Fingerprints, cfg.Fingerprints)

	revoked := slices.DeleteFunc(p.conns.withWaiting(), func(c connection) bool {
		return p.gate.checkKeys(c) == nil && (!rekeyed || c.info().keys.own == p.t.Fingerprint())
	})
	for _, c := range revoked {
		p.conns.disconnect(c, &ResetError{Reason: ReasonKey})
	}

	if old.Endpoint != cfg.Endpoint {
		p.dialer.setEndpoint(cfg.Endpoint)
		p.supervisor.activate()
	}

	p.dialer.stop()
	p.failureLog.attempts = 0
	p.failureLog.logged = nil
	p.failureLog.causes = [Plain + 1]error{}
	p.machine.Reconfigured(time.Now())
	p.lanes.broadcast()
	p.mu.Unlock()

	for _, c := range revoked {
		c.close(ReasonKey) // The reason must be sent before the listener changes its key.
	}
}

// close ends all connections and lets no new one begin.
func (p *Peer) close(why Reason) {
	p.cancel()

	p.mu.Lock()
	p.closed = true
	conns := p.conns.withWaiting()
	p.lanes.close(why)
	for _, c := range conns {
		p.conns.forget(c, ErrClosed)
	}
	p.lanes.broadcast()
	p.mu.Unlock()

	for _, c := range conns {
		c.close(why)
	}
}
