package tunnel

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"
	"golang.org/x/time/rate"
)

// A Peer is another gateway, as this one knows it.
type Peer struct {
	t      *Tunnel
	name   string
	cfg    atomic.Pointer[PeerConfig] // replaced under mu
	ctx    context.Context            // ends when the peer is closed
	cancel context.CancelFunc
	usage  Usage // under the mu of the tunnel's accounts

	authenticatedAt, configuredAt networks
	addressTokens                 quic.TokenStore // from the peer, which spare a call the Retry
	blindCalls                    *rate.Limiter   // sparing ones that do not knock
	keepAlive                     atomic.Int64    // the interval as learnt, in nanoseconds

	mu      sync.Mutex
	closed  bool
	changed chan struct{} // closed and replaced whenever anything below changes

	reconfigured chan struct{} // closed and replaced with cfg
	shown        Fingerprint   // the one of cfg that the peer has shown last, or the first

	conn    *quicConn         // the QUIC connection in use, or nil
	waiting []candidate       // that the peer dialed, and opened no lane on yet
	offered [NumClasses]*Lane // opened, by whichever end, and not yet taken by Lane
	lanes   [NumClasses]*Lane // taken by Lane, and not yet over
	wanted  [NumClasses]int   // callers of Lane that wait
	seen    [NumClasses]header
	pace    [NumClasses]pacer
	calls   *rate.Limiter // of the connections that it dials
	epoch   uint64

	worked     Carrier            // the last one that did, or 0
	source     netip.Addr         // of packets to the peer
	rtt        time.Duration      // of the last QUIC connection
	settled    Carrier            // the TCP carrier that worked when a preferred one did not, or 0
	passedOver error              // why the first choice last failed, or nil
	retryAt    time.Time          // when a preferred one is tried again
	retryIn    time.Duration      // how long after the last attempt retryAt is
	cancelDial context.CancelFunc // of the attempt in progress, or nil
	opening    bool               // a lane is being asked for, over a TCP carrier

	attempts  int
	outage    outage // of those
	lastErr   error
	lastConn  time.Time // when the last connection began that this end dialed
	since     time.Time
	connected bool
}

// PeerStatus is what is known of a peer at one moment. Nothing in it changes afterwards.
type PeerStatus struct {
	Fingerprint Fingerprint // the one in use or, unless connected, the first
	Endpoint    string      // as configured
	Connected   bool
	Since       time.Time // of the present state; zero if there was never another
	Carrier     Carrier   // 0 unless connected
	Remote      net.Addr  // nil unless connected
	Dialed      bool      // this end called
	RTT         time.Duration
	Attempts    int   // calls that failed since it was last connected
	LastError   error // of the last failed call or lost connection, also when connected again

	NotPreferred string // why Carrier is not the first of Config.Carriers

	State       State
	Path        Path
	NextAttempt time.Time // The time of the next probe or handshake; zero if none is planned.
}

func newPeer(t *Tunnel, cfg PeerConfig) *Peer {
	p := &Peer{t: t, name: cfg.Name, shown: cfg.Fingerprints[0], changed: make(chan struct{}), reconfigured: make(chan struct{})}
	p.addressTokens = quic.NewLRUTokenStore(maxAddresses, 1)
	p.calls = rate.NewLimiter(rate.Every(callPace), callBurst)
	p.blindCalls = rate.NewLimiter(rate.Every(t.cfg.KeepAlive), 1)
	p.keepAlive.Store(int64(t.cfg.KeepAlive))
	p.cfg.Store(cfg.clone())
	p.ctx, p.cancel = context.WithCancel(t.ctx)
	return p
}

// endpoint returns where the peer is called, or "".
func (p *Peer) endpoint() string { return p.cfg.Load().Endpoint }

// Name returns the configured name.
func (p *Peer) Name() string { return p.name }

// Status returns what is known of the peer now.
func (p *Peer) Status() PeerStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := PeerStatus{
		Fingerprint: p.cfg.Load().Fingerprints[0], Endpoint: p.endpoint(),
		Connected: p.connected, Since: p.since, Attempts: p.attempts, LastError: p.lastErr,
	}
	if p.connected {
		s.Fingerprint = p.shown
	}
	if p.conn != nil {
		s.Carrier, s.Remote, s.Dialed = QUIC, p.conn.RemoteAddr(), p.conn.dialed
		s.RTT = p.conn.ConnectionStats().SmoothedRTT
	} else if l := p.anyLane(); l != nil {
		s.Carrier, s.Remote, s.Dialed = l.carrier, l.remote, l.dialed
		s.RTT = l.stream.(*tcpStream).rtt()
	}
	s.NotPreferred = p.notPreferred(s.Carrier, s.Dialed)
	return s
}

// LatestRTT returns the round-trip time of the link: over QUIC that of the last packet which was
// acknowledged (RFC 9002 section 5.1), over TCP the kernel's smoothed one. It is 0 if not known.
func (p *Peer) LatestRTT() time.Duration {
	p.mu.Lock()
	k := p.conn
	p.mu.Unlock()
	if k != nil {
		return k.ConnectionStats().LatestRTT
	}
	return p.Status().RTT
}

// Lane returns a lane of the class whose epoch is new at both ends. It blocks
// until there is one: it lets the endpoint be called, with backoff, or waits to
// be called. The lane of the class before it is reset, if it is still open, so
// only one goroutine should ask for each class. Whichever end opens them, 8 lanes
// of a class follow at once and then two a second.
//
// The error matches that of ctx, with the last failure to connect, or
// [ErrClosed].
func (p *Peer) Lane(ctx context.Context, class Class) (*Lane, error) {
	op := "open " + class.String() + " lane"
	if class >= NumClasses {
		return nil, &PeerError{p.name, op, ErrConfig}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.lanes[class] != nil {
		old := p.lanes[class]
		p.mu.Unlock()
		old.end(ReasonSuperseded, &ResetError{Reason: ReasonSuperseded})
		p.mu.Lock()
	}
	p.wanted[class]++
	p.broadcast()
	defer func() { p.wanted[class]-- }()
	for {
		if p.closed {
			return nil, &PeerError{p.name, op, ErrClosed}
		}
		var pause <-chan time.Time
		if l := p.offered[class]; l != nil {
			wait := time.Until(p.pace[class].allowed())
			if wait <= 0 {
				p.offered[class], p.lanes[class] = nil, l
				p.pace[class].started(time.Now())
				p.broadcast()
				return l, nil
			}
			pause = time.After(wait)
		} else if p.conn != nil && p.conn.dialed {
			wait := time.Until(p.pace[class].ready())
			if wait <= 0 {
				if l := p.openOn(ctx, p.conn, class); l != nil {
					return l, nil
				}
				if ctx.Err() == nil {
					continue
				}
			}
			pause = time.After(wait)
		}
		changed := p.changed
		p.mu.Unlock()
		select {
		case <-changed:
		case <-pause:
		case <-ctx.Done():
		}
		p.mu.Lock()
		if err := ctx.Err(); err != nil {
			if p.lastErr != nil {
				err = fmt.Errorf("%w; last failure: %w", err, p.lastErr)
			}
			return nil, &PeerError{p.name, op, err}
		}
	}
}

// openOn opens a lane on a QUIC connection that this end dialed. It gives mu
// away meanwhile, and returns nil where the caller has to look again.
func (p *Peer) openOn(ctx context.Context, k *quicConn, class Class) *Lane {
	p.epoch++
	h := header{class: class, instance: p.t.instance, epoch: p.epoch}
	p.mu.Unlock()
	l, err := k.open(ctx, p, h)
	p.mu.Lock()
	switch {
	case err != nil:
		if ctx.Err() == nil && p.conn == k {
			p.drop(k, err)
		}
		return nil
	case p.conn != k || p.closed:
		l.stream.abort(ReasonSuperseded)
		return nil
	}
	p.lanes[class] = l
	p.pace[class].started(time.Now())
	return l
}

// forget is called by a lane that is over.
func (p *Peer) forget(l *Lane) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lanes[l.class] == l {
		p.lanes[l.class] = nil
	}
	if p.offered[l.class] == l {
		p.offered[l.class] = nil
	}
	if p.conn == nil && p.anyLane() == nil && !p.closed {
		p.lost(l.ended.Load().err)
	}
	p.broadcast()
}

// dropConn is called when a QUIC connection is over.
func (p *Peer) dropConn(k *quicConn, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waitsNoMore(k.candidate())
	if p.conn == k {
		p.drop(k, err)
	}
}

// drop forgets the connection in use. Its lanes see their streams fail; those
// that nobody has taken are thrown away.
func (p *Peer) drop(k *quicConn, err error) {
	p.conn = nil
	p.rtt = k.ConnectionStats().SmoothedRTT
	if time.Since(k.since) > p.retryIn {
		p.retryIn = 0
	}
	err = resetOf(err)
	for class, l := range p.offered {
		if l != nil && l.conn == k {
			p.offered[class] = nil
			l.stream.abort(ReasonLost)
		}
	}
	p.lost(err)
	p.broadcast()
}

// takeAll empties the tables of lanes, and returns what was in them.
func (p *Peer) takeAll() []*Lane {
	all := append(p.lanes[:], p.offered[:]...)
	p.lanes, p.offered = [NumClasses]*Lane{}, [NumClasses]*Lane{}
	return all
}

// endAll ends lanes that make way: those over TCP for the given reason.
func endAll(lanes []*Lane, overTCP Reason) {
	for _, l := range lanes {
		if l == nil {
			continue
		}
		why := ReasonSuperseded
		if l.conn == nil {
			why = overTCP
		}
		l.end(why, &ResetError{Reason: why})
	}
}

// anyLane returns an open lane of a TCP carrier, or nil.
func (p *Peer) anyLane() *Lane {
	for i := range NumClasses {
		for _, l := range []*Lane{p.lanes[i], p.offered[i]} {
			if l != nil && l.conn == nil {
				return l
			}
		}
	}
	return nil
}

// note records that the peer is connected.
func (p *Peer) note(c Carrier, k keys, remote net.Addr, dialed bool) {
	if !p.connected || c == QUIC {
		p.log("peer connected", "peer", p.name, "carrier", c.String(), "remote", remote.String(), "dialed", dialed, "failed_attempts", p.attempts)
	}
	if !p.connected {
		p.connected, p.since = true, time.Now()
	}
	p.source = p.t.cfg.Network.Source(remote)
	p.authenticatedAt.add(hostOf(remote))
	p.attempts, p.worked, p.shown = 0, c, k.peer
	p.broadcast()
}

// lost records that the peer is not connected any more.
func (p *Peer) lost(err error) {
	if !p.connected {
		return
	}
	p.connected, p.since = false, time.Now()
	p.lastErr = &PeerError{p.name, "stay connected", err}
	p.log("peer disconnected", "peer", p.name, "err", err)
}

// log logs what happened to a connection. mu is held. Between ends that do not
// understand each other connections come and go until one of the two is another
// program, of which everything has been said.
func (p *Peer) log(what string, args ...any) {
	level := slog.LevelInfo
	for class := range p.pace {
		if p.pace[class].pause > 0 {
			level = slog.LevelDebug
		}
	}
	p.t.cfg.Logger.Log(p.t.ctx, level, what, args...)
}

// declined is called by a lane that was declined at this end.
func (p *Peer) declined(class Class) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pace[class].decline()
}

// failed records a call that failed, and logs what is new about it.
func (p *Peer) failed(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.connected || errors.Is(err, ReasonDuplicate) {
		return // the other end called meanwhile
	}
	if p.attempts == 0 {
		p.outage = outage{}
	}
	p.attempts++
	p.lastErr = err
	if causes := p.outage.news(p.attempts, err); causes != nil {
		p.t.cfg.Logger.Warn("cannot reach peer", "peer", p.name, "endpoint", p.endpoint(), "err", strings.Join(causes, "; "), "attempts", p.attempts)
	}
}

// broadcast wakes everyone who waits for a change. mu is held.
func (p *Peer) broadcast() {
	close(p.changed)
	p.changed = make(chan struct{})
}

// close ends everything with the peer and lets nothing new begin.
func (p *Peer) close(why Reason) {
	p.cancel()
	p.mu.Lock()
	p.closed = true
	victims, conns := p.takeAll(), p.waiting
	if p.conn != nil {
		conns = append(conns, p.conn.candidate())
	}
	p.conn, p.waiting, p.connected = nil, nil, false
	p.broadcast()
	p.mu.Unlock()
	for _, l := range victims {
		if l != nil {
			l.end(why, ErrClosed)
		}
	}
	for _, k := range conns {
		k.close(why)
	}
}
