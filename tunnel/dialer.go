package tunnel

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/quic-go/quic-go"

	"sheaf/tunnel/identity"
	"sheaf/tunnel/internal/addrbook"
	"sheaf/tunnel/internal/admission"
	"sheaf/tunnel/internal/liveness"
	"sheaf/tunnel/internal/socket"
)

// maxHandshake ends a handshake that keeps making progress without ever finishing.
const maxHandshake = 2 * admission.HandshakeTimeout

// errNoAnswer is the result of a probe or handshake that timed out.
var errNoAnswer = errors.New("no answer")

// A dialer carries out the state machine's lookups, probes and handshakes. Each runs in its
// own goroutine and reports back through Peer.event. The peer's mutex guards the fields.
type dialer struct {
	peer     *Peer
	endpoint *addrbook.Endpoint // It is nil if the peer cannot be dialed.
	tokens   quic.TokenStore    // The listener's address tokens spare a handshake the Retry.

	ctx        context.Context // It ends when dialing stops.
	cancel     context.CancelFunc
	handshakes [Plain + 1]runningHandshake
	resolving  bool
	// probed is the connection that the last TCP probe made. The next handshake uses it.
	probed parkedConn
	// lastSocket is the socket of the last QUIC connection. It stays open, and
	// its NAT binding alive, because a restarted listener sends its notification
	// there.
	lastSocket keptSocket

	lastTransport Carrier     // The transport of the last connection.
	source        netip.Addr  // The host's source address towards the peer.
	claimed       Fingerprint // The key that the peer last claimed over the plain transport.
}

type runningHandshake struct {
	to     netip.AddrPort
	cancel context.CancelFunc
}

func (d *dialer) init(p *Peer) {
	d.peer = p
	d.tokens = quic.NewLRUTokenStore(1, 1)
	d.ctx, d.cancel = context.WithCancel(p.ctx)
	d.setEndpoint(p.cfg.Load().Endpoint)
}

func (d *dialer) setEndpoint(hostPort string) {
	p := d.peer
	d.setLastSocket(nil)
	p.t.dialable.set(p, hostPort != "")

	d.endpoint = nil
	if hostPort != "" {
		d.endpoint = addrbook.NewEndpoint(hostPort, p.t.book.Get(p.name))
		for _, a := range d.endpoint.Addresses() {
			p.t.networks.Add(p.name, a.Addr())
		}
	}
}

func (d *dialer) setLastSocket(s keptSocket) {
	if d.lastSocket != nil {
		d.lastSocket.letClose()
	}
	d.lastSocket = s
}

// connected notes a new connection, whichever end dialed it.
func (d *dialer) connected(c connection) {
	d.stop()
	d.lastTransport = c.info().carrier
	d.sourceChanged(c)

	if q, ok := c.(*quicConn); ok && q.dialed {
		d.setLastSocket(q.own)
	} else {
		d.setLastSocket(nil)
	}

	d.remember(c)
}

// remember records the address at which the peer has authenticated.
func (d *dialer) remember(c connection) {
	p := d.peer
	e := addrbook.Entry{Remote: socket.AddrPort(c.RemoteAddr())}
	p.t.networks.Add(p.name, e.Remote.Addr())

	switch endpoint := p.cfg.Load().Endpoint; {
	case c.info().dialed:
		e.Endpoint = endpoint
	case endpoint != "":
		return // Keep the endpoint's address, which is more useful than the peer's source address.
	case c.info().carrier == QUIC:
		e.Local = socket.IP(c.LocalAddr())
	default:
		e = addrbook.Entry{} // The kernel resets a TCP connection when this process dies.
	}

	if _, err := netip.ParseAddrPort(e.Endpoint); err != nil { // An IP endpoint needs no entry.
		p.t.book.Put(p.name, e)
	}
}

// sourceChanged reports whether the host has a new source address towards the peer.
func (d *dialer) sourceChanged(c connection) bool {
	to := d.best()
	if c != nil {
		to = socket.AddrPort(c.RemoteAddr())
	}
	if !to.IsValid() {
		return d.endpoint != nil // The name server may have become reachable.
	}

	old := d.source
	d.source = d.peer.t.cfg.Network.Source(net.UDPAddrFromAddrPort(to))
	return d.source != old && d.source.IsValid()
}

// best returns the address to dial, or zero if none is known.
func (d *dialer) best() netip.AddrPort {
	if d.endpoint == nil {
		return netip.AddrPort{}
	}
	return cmp.Or(d.endpoint.Addresses()...)
}

// stop ends all probes and handshakes.
func (d *dialer) stop() {
	d.cancel()
	d.ctx, d.cancel = context.WithCancel(d.peer.ctx)
	d.peer.conns.opening = false
}

// act starts an action and reports whether it is one of the dialer's.
func (d *dialer) act(a liveness.Action) bool {
	carrier := d.peer.t.cfg.Carriers[a.Transport]
	switch a.Op {
	case liveness.Probe, liveness.QueryKey:
		isQUICProbe := a.Op == liveness.Probe && carrier == QUIC
		if isQUICProbe && d.lastSocket != nil && d.peer.machine.State() == liveness.Down {
			// A probe from the old socket also keeps the NAT binding for the listener's notification.
			d.peer.t.spawn(d.lastSocket.keepalive)
		} else if to := d.best(); to.IsValid() {
			d.probe(a, to)
		}
	case liveness.ProbeAll:
		for _, to := range d.endpoint.Addresses() {
			d.probe(a, to)
		}
	case liveness.Resolve:
		d.resolve()
	case liveness.Handshake:
		d.handshake(carrier)
	case liveness.Expire:
		d.handshakeFailed(carrier, errNoAnswer)
	case liveness.StopDialing:
		d.stop()
	default:
		return false
	}
	return true
}

// failed records why a lookup, probe or handshake has failed.
func (d *dialer) failed(via Carrier, err error) {
	p := d.peer
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		via = viaDNS
	}

	// An attempt is over when nothing else can succeed. A firewall may reject one transport at once,
	// long before the next one has its answer.
	untried := slices.ContainsFunc(p.t.cfg.Carriers, func(c Carrier) bool {
		return c != via && p.failureLog.causes[c] == nil
	})
	state := p.machine.State()
	over := state != liveness.Connecting && (state == liveness.Refused || via == viaDNS || !untried)
	p.failureLog.failed(p.cfg.Load().Endpoint, via, err, over)
}

// lookup resolves an endpoint and returns its new addresses. The caller must not hold mu.
func (d *dialer) lookup(ctx context.Context, e *addrbook.Endpoint) ([]netip.AddrPort, error) {
	t := d.peer.t
	resolver, ok := t.cfg.Network.(addrbook.Resolver)
	if !ok {
		resolver = net.DefaultResolver
	}

	ctx, cancel := context.WithTimeout(ctx, t.cfg.DialTimeout)
	defer cancel()

	added, err := e.Resolve(ctx, resolver)
	for _, a := range added {
		t.networks.Add(d.peer.name, a.Addr())
	}
	return added, err
}

// resolve looks the endpoint up in the background and probes its new addresses.
func (d *dialer) resolve() {
	p := d.peer
	e := d.endpoint
	search := d.ctx
	if d.resolving || e == nil {
		return
	}

	d.resolving = true
	p.t.spawn(func() {
		added, err := d.lookup(p.ctx, e)
		p.event(p.ctx, func(time.Time) {
			d.resolving = false
			if e != d.endpoint { // The endpoint was reconfigured during the lookup.
				return
			}

			p.failureLog.causes[viaDNS] = nil
			if err != nil {
				d.failed(viaDNS, err)
			}

			if search.Err() != nil { // Dialing has stopped during the lookup.
				return
			}
			for t := range liveness.Transport(len(p.t.cfg.Carriers)) {
				for _, to := range added {
					d.probe(liveness.Action{Op: liveness.ProbeAll, Transport: t, Timeout: p.t.cfg.DialTimeout}, to)
				}
			}
		})
	})
}

// handshake connects over a transport and installs the connection.
func (d *dialer) handshake(carrier Carrier) {
	p := d.peer
	e := d.endpoint
	to := d.best()
	transport := d.peer.t.cfg.transport(carrier)
	attempt, cancel := context.WithCancel(d.ctx)
	d.handshakes[carrier] = runningHandshake{to, cancel}
	class := p.lanes.toDial()
	progress := func() { p.event(attempt, func(now time.Time) { p.machine.Progress(now, transport) }) }

	p.t.spawn(func() {
		defer cancel()
		ctx, cancel := context.WithTimeout(attempt, maxHandshake)
		defer cancel()

		var err error
		if !to.IsValid() { // The endpoint's name has no known address yet.
			_, err = d.lookup(ctx, e)
			to = cmp.Or(e.Addresses()...)
		}

		var c connection
		if err == nil {
			c, err = d.connect(ctx, carrier, to, progress)
		}
		if err == nil {
			err = d.take(ctx, c, class)
		}

		if err != nil {
			err = dialError(err, p.t.Fingerprint())
			p.event(attempt, func(now time.Time) {
				d.reportFailure(now, transport, err)
				d.handshakeFailed(carrier, err)
			})
		}
	})
}

// reportFailure tells the state machine how a handshake has failed.
func (d *dialer) reportFailure(now time.Time, transport liveness.Transport, err error) {
	p := d.peer
	if deferral, ok := errors.AsType[*Deferral](err); ok {
		p.supervisor.deferredBy(now, deferral)
		return
	}

	p.failureLog.deferred = ReasonUnknown
	if errors.Is(err, errPeerBusy) {
		p.machine.Busy(now, transport)
	} else {
		p.machine.Failed(now, transport, isRefusal(err))
	}
}

func (d *dialer) handshakeFailed(carrier Carrier, err error) {
	h := d.handshakes[carrier]
	h.cancel()
	if carrier != QUIC {
		d.peer.conns.opening = false
	}

	if err != errNoAnswer { // Silence is no reason to give up the address that worked last.
		d.endpoint.Demote(h.to)
	}
	if !errors.Is(err, ReasonDuplicate) { // Otherwise the peer's own connection is on its way.
		d.failed(carrier, err)
	}
}

// connect returns an authenticated connection or an error. The caller must not hold mu.
func (d *dialer) connect(ctx context.Context, carrier Carrier, to netip.AddrPort, progress func()) (connection, error) {
	if carrier == QUIC {
		return dialQUIC(ctx, d.peer, to, progress)
	}

	p := d.peer
	var conn *socket.TCP
	p.event(ctx, func(time.Time) { conn = d.probed.take() })
	if conn == nil {
		var err error
		if conn, err = p.t.meter.DialTCP(ctx, p.t.cfg.Network, to, &p.account); err != nil {
			return nil, err
		}
	}

	progress()
	began := time.Now()
	c, err := dialTCP(ctx, p, carrier, conn, progress)
	if err == nil {
		d.awaitSilent(ctx, min(time.Since(began), p.t.cfg.DialTimeout/4))
	}
	return c, err
}

// awaitSilent gives a silent QUIC connection a last chance before TCP replaces
// it. The kernel of a stalled peer accepts TCP connections, so only the
// finished handshake shows that the peer is running again. If QUIC answers, the
// state machine cancels ctx. The caller must not hold mu.
func (d *dialer) awaitSilent(ctx context.Context, wait time.Duration) {
	p := d.peer
	p.mu.Lock()
	old := p.conns.first()
	p.mu.Unlock()

	if old == nil || !old.info().multiplexed() || !p.supervisor.silent.Load() {
		return
	}

	old.act(liveness.Action{Op: liveness.Ping})
	select {
	case <-ctx.Done():
	case <-time.After(wait):
	}
}

// take installs a connection that this end dialed, or closes it and returns why. A TCP
// connection opens its lane of the class first. The caller must not hold mu.
func (d *dialer) take(ctx context.Context, c connection, class Class) error {
	p := d.peer
	p.mu.Lock()
	h := p.lanes.nextHeader(class)
	err := ctx.Err()

	var l *Lane
	if err == nil && !c.info().multiplexed() {
		p.conns.opening = true
		p.mu.Unlock()
		l, err = c.open(ctx, h)
		p.mu.Lock()
	}

	if err == nil {
		err = p.conns.install(c, h, l)
	}
	p.mu.Unlock()

	if err != nil {
		c.close(cmp.Or(reasonOf(err), ReasonDuplicate))
	}
	return err
}

// tlsConfig returns the configuration for dialing the peer. The handshake fills in the keys.
func (d *dialer) tlsConfig(k *keys) *tls.Config {
	id := d.peer.t.identity.Load()
	k.own = id.Fingerprint

	conf := id.TLSConfig(func(cs tls.ConnectionState) (err error) {
		if k.peer, err = identity.PeerFingerprint(cs); err != nil {
			return err
		}
		return checkKey(d.peer.cfg.Load(), k.peer)
	})

	conf.NextProtos = append(conf.NextProtos, d.token(k.own).String())
	return conf
}

// token returns an admission token whose hint is for the peer's first key. A
// peer that uses its second key cannot read the hint, and must search its
// keyring.
func (d *dialer) token(own Fingerprint) admission.Token {
	return admission.NewToken(own, d.peer.cfg.Load().Fingerprints[0])
}
