package tunnel

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"
	"golang.org/x/time/rate"
)

const (
	// maxStreams that a peer may have open at a time: a lane of each class, and
	// some that are being reset.
	maxStreams = 8 * int64(NumClasses)
	// minPacket is the size of the first packets of a connection, without IP and
	// UDP. It passes everywhere, also through IPv6 tunnels and other VPNs.
	minPacket = 1200
)

// quicConfig is tuned for few bytes: lanes often carry one small frame at a time,
// so that what a packet costs is most of what crosses the link.
func (t *Tunnel) quicConfig() *quic.Config {
	return &quic.Config{
		Versions:             []quic.Version{quic.Version1},
		HandshakeIdleTimeout: handshakeTimeout,
		MaxIdleTimeout:       idleTimeout,
		// Path MTU discovery raises it within a few round trips, and never lowers it
		// again: see quicConn.narrowed.
		InitialPacketSize:              minPacket,
		InitialStreamReceiveWindow:     512 << 10,
		MaxStreamReceiveWindow:         4 << 20,
		InitialConnectionReceiveWindow: 768 << 10,
		MaxConnectionReceiveWindow:     6 << 20, // a lane that is not read leaves room for the other
		EnableDatagrams:                true,    // a pulse asks with one; and see quicConn.packet
		MaxIncomingStreams:             -1,
		MaxIncomingUniStreams:          -1,
	}
}

// A quicConn is a QUIC connection to a peer.
type quicConn struct {
	*quic.Conn
	keys      keys
	dialed    bool      // by this end
	since     time.Time // when it was taken for the way to the peer
	doubted   bool      // silent, where there should be an answer; under the peer's mu
	pulse     *pulse
	network   Network     // that it runs over
	mtu       int         // of the path when the connection began, as the host knew it
	suspected atomic.Bool // a suspect waits for an answer
	sorter    *sorter     // its socket
	release   func()      // what to do when the connection is over

	keeper     *keeper // nil unless dialed
	probeToken probeToken
	echo       atomic.Pointer[time.Timer] // of the peer's last probe
}

func (p *Peer) newQUICConn(conn *quic.Conn, shown keys, dialed bool) *quicConn {
	p.chargeQUIC(conn, dialed)
	k := &quicConn{Conn: conn, keys: shown, dialed: dialed, network: p.t.cfg.Network, mtu: p.t.cfg.Network.PathMTU(conn.RemoteAddr())}
	k.pulse = newPulse(conn)
	k.pulse.liveness, k.pulse.passive = p.t.cfg.liveness(), p.endpoint() == ""
	if !dialed {
		k.pulse.liveness += p.t.cfg.KeepAlive + pulseIdle // the other end asks first
	}
	state := conn.ConnectionState().TLS
	token, _ := state.ExportKeyingMaterial("EXPORTER-sheaf-probe", nil, len(k.probeToken)) // TLS 1.3 always can
	copy(k.probeToken[:], token)
	return k
}

// serveQUIC runs a connection that a peer dialed. The first thing on it is one
// byte on a unidirectional stream, the version, which tells the peer that its
// key was accepted: the handshake of TLS 1.3 ends before the dialing end can
// know. The connection is taken for the way to the peer when the first lane on it
// is opened: a peer may have dialed several, and that is how it tells which.
func (t *Tunnel) serveQUIC(conn *quic.Conn, own Fingerprint) {
	print, err := fingerprintIn(conn.ConnectionState().TLS)
	p := t.roster.Load().known[print]
	if err != nil || p == nil { // withdrawn since the handshake
		conn.CloseWithError(quic.ApplicationErrorCode(ReasonKey), "")
		return
	}
	k := p.newQUICConn(conn, keys{own, print}, false)
	k.sorter = t.sorter
	if err := p.expect(k.candidate()); err != nil {
		k.close(reasonOf(err))
		return
	}
	t.wg.Go(func() { k.watch(p) })
	welcome, err := conn.OpenUniStream()
	if err == nil {
		_, err = welcome.Write([]byte{laneVersion})
		welcome.Close()
	}
	streams := rate.NewLimiter(rate.Every(callPace), callBurst)
	for err == nil {
		sleep(conn.Context(), streams.Reserve().Delay(), nil)
		var s *quic.Stream
		if s, err = conn.AcceptStream(t.ctx); err == nil {
			t.wg.Go(func() { k.serveStream(p, s) })
		}
	}
	if reset := resetOf(err); reset.Remote && reset.Reason == ReasonVersion {
		t.refused.note(conn.RemoteAddr(), fmt.Errorf("%w: peer %q, which does not open lanes of version %d; upgrade the older of the two", reset, p.name, laneVersion))
	}
}

// serveStream reads the header of a lane that the peer opened, and offers it.
func (k *quicConn) serveStream(p *Peer, s *quic.Stream) {
	qs := &quicStream{Stream: s}
	s.SetReadDeadline(time.Now().Add(handshakeTimeout))
	h, err := readHeader(s)
	s.SetReadDeadline(time.Time{})
	if errors.Is(err, ErrProtocol) {
		p.t.refused.note(k.RemoteAddr(), err)
	}
	if err == nil {
		if err = p.adopt(k, &h); err != nil {
			k.close(reasonOf(err))
			return
		}
		err = p.offer(k.lane(p, qs, h), h)
	}
	if err != nil {
		qs.abort(reasonOf(err))
	}
}

// open opens a lane on a connection that this end dialed.
func (k *quicConn) open(ctx context.Context, p *Peer, h header) (*Lane, error) {
	s, err := k.OpenStreamSync(ctx)
	if err != nil {
		return nil, err
	}
	l := k.lane(p, &quicStream{Stream: s}, h)
	if _, err := s.Write(appendHeader(nil, h)); err != nil {
		l.stream.abort(ReasonUnknown)
		return nil, err
	}
	return l, nil
}

// lane dresses a stream as a lane. Both lanes share one connection, its congestion
// window and its acknowledgements: a connection of its own for bulk would compete
// with the messages for the link, and acknowledge in packets of its own. The
// priorities (RFC 9218) make every packet, new or repaired, take from the
// messages' stream first, however many there are. Bulk is then in front of them
// only in packets that have left, and in the one that is being filled.
func (k *quicConn) lane(p *Peer, s *quicStream, h header) *Lane {
	urgency := int8(1)
	if h.class == ClassBulk {
		urgency = 5
	}
	s.SetPriority(urgency, false)
	return &Lane{peer: p, conn: k, keys: k.keys, pulse: k.pulse, stream: s, class: h.class, carrier: QUIC, epoch: h.epoch, dialed: k.dialed, since: time.Now()}
}

// watch follows the connection until it is over or given up.
func (k *quicConn) watch(p *Peer) {
	if k.dialed {
		p.t.spawn(k.keeper.run)
	} else {
		p.t.spawn(func() { p.t.responder.follow(k) })
	}
	k.pulse.feel(func(v verdict) {
		inUse := p.heed(k, v)
		if v != lost {
			return
		}
		k.close(ReasonLost)
		if inUse && !k.dialed {
			p.t.spawn(func() { p.t.responder.recall(p, k) })
		}
	})
	<-k.Context().Done()
	k.setEcho(nil)
	p.dropConn(k, context.Cause(k.Context()))
	if k.release != nil {
		k.release()
	}
}

// close ends the connection and tells the other end why.
func (k *quicConn) close(why Reason) {
	k.CloseWithError(quic.ApplicationErrorCode(why), "")
	if k.release != nil {
		k.release()
	}
}

// dialQUIC calls the endpoint's addresses one after the other. Each call begins with
// another one.
func (p *Peer) dialQUIC(ctx context.Context, c call, sparing bool) (*quicConn, error) {
	addrs, err := p.resolve(ctx)
	if err != nil {
		return nil, err
	}
	var errs []error
	for i := range addrs {
		addr := addrs[(c.number+i)%len(addrs)]
		// Share what is left of the time among the addresses that are left.
		deadline, _ := ctx.Deadline()
		sub, cancel := context.WithTimeout(ctx, time.Until(deadline)/time.Duration(len(addrs)-i))
		k, err := p.dialAddr(sub, addr, c.answered, sparing)
		cancel()
		if err == nil {
			return k, nil
		}
		errs = append(errs, fmt.Errorf("%v: %w", addr, err))
	}
	return nil, errors.Join(errs...)
}

// dialAddr calls one address, from a socket of its own: a new port gets around
// what a NAT may remember of an old one, and one connection per socket needs only
// the shortest of connection IDs.
func (p *Peer) dialAddr(ctx context.Context, addr netip.AddrPort, answered func(), sparing bool) (*quicConn, error) {
	to := net.UDPAddrFromAddrPort(addr)
	udp, err := p.listenUDP(to)
	if err != nil {
		return nil, err
	}
	if sparing {
		if err := p.knock(ctx, udp, to); err != nil {
			udp.Close()
			return nil, err
		}
	}
	signals := newSignalSocket(repeating(udp, p.t.cfg.Repeat), to)
	sorter := newSorter(signals)
	through := newSocket(sorter, false)
	calling := newCallSocket(through, answered, sparing)
	tr := &quic.Transport{Conn: calling, ConnectionIDGenerator: newShortIDs()}
	release := sync.OnceFunc(func() {
		tr.Close()
		udp.Close()
	})
	conf := p.t.quicConfig()
	conf.Tracer = p.t.accounts.tracer(to)
	conf.MaxIncomingUniStreams = 1
	conf.TokenStore = p.addressTokens
	conf.KeepAlivePeriod = idleTimeout
	tlsConf, shown := p.dialTLS()
	conn, err := tr.Dial(ctx, to, tlsConf, conf)
	if err != nil {
		release()
		return nil, err
	}
	k := p.newQUICConn(conn, *shown, true)
	k.sorter, k.release, k.keeper = sorter, release, newKeeper(p, k, signals)
	if err := readWelcome(ctx, conn); err != nil {
		why := reasonOf(err)
		if why == ReasonUnknown {
			why = ReasonProtocol
		}
		k.close(why)
		return nil, err
	}
	calling.establish()
	return k, nil
}

func readWelcome(ctx context.Context, conn *quic.Conn) error {
	s, err := conn.AcceptUniStream(ctx)
	if err != nil {
		return err
	}
	if deadline, ok := ctx.Deadline(); ok {
		s.SetReadDeadline(deadline)
	}
	b, err := io.ReadAll(io.LimitReader(s, 2))
	if err != nil {
		return err
	}
	if len(b) == 0 {
		return fmt.Errorf("%w: no welcome", ErrProtocol)
	}
	return checkVersion(b[0])
}

// A quicStream is a lane's stream.
type quicStream struct {
	*quic.Stream
	writing sync.Mutex // quic-go wants no Close during a Write
}

func (s *quicStream) Write(p []byte) (int, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.Stream.Write(p)
}

// close sends what was written and then the end. The other end may not write any
// more, and is told why (RFC 9000 section 3.5).
func (s *quicStream) close(why Reason) error {
	s.CancelRead(quic.StreamErrorCode(why))
	s.SetWriteDeadline(time.Now()) // a blocked Write returns
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.Stream.Close()
}

// stopped implements stream. What the other end said comes before the end of what
// it wrote, unless its packet was lost.
func (s *quicStream) stopped() Reason {
	if e, ok := errors.AsType[*quic.StreamError](context.Cause(s.Context())); ok && e.Remote {
		return Reason(e.ErrorCode)
	}
	return ReasonClosed
}

func (s *quicStream) abort(why Reason) {
	s.CancelRead(quic.StreamErrorCode(why))
	s.CancelWrite(quic.StreamErrorCode(why))
}

// shortIDs makes connection IDs of one byte for a socket that has one connection:
// they only have to differ from the few others of the same connection that are
// still in use, and the other end puts one into every packet. An empty ID would
// be shorter still, but then quic-go does not see stateless resets.
type shortIDs struct {
	mu   sync.Mutex
	next byte
	perm []int
}

func newShortIDs() *shortIDs { return &shortIDs{perm: rand.Perm(256)} }

// GenerateConnectionID implements [quic.ConnectionIDGenerator].
func (g *shortIDs) GenerateConnectionID() (quic.ConnectionID, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.next++
	return quic.ConnectionIDFromBytes([]byte{byte(g.perm[g.next])}), nil
}

// ConnectionIDLen implements [quic.ConnectionIDGenerator].
func (g *shortIDs) ConnectionIDLen() int { return 1 }
