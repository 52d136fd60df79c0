package tunnel

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/quic-go/quic-go"
)

// The way of a call that comes in, until it is known whose it is.

// Calls returns the counts of the carriers that are listened on, by their names.
func (t *Tunnel) Calls() map[string]CallStats {
	if t.cfg.Listen == "" {
		return nil
	}
	all := map[string]CallStats{}
	for _, c := range t.cfg.Carriers {
		table := t.halfTCP
		if c == QUIC {
			table = t.halfQUIC
		}
		all[c.String()] = table.snapshot()
	}
	return all
}

// callerKey is under what the context of a handshake has its *caller.
type callerKey struct{}

// refuse notes why a half-open call is turned away, unless its end is known already,
// and returns that.
func (t *Tunnel) refuse(table *halfOpen, c *caller, from net.Addr, why error) error {
	if table.leave(c, why) {
		t.refused.note(from, why)
	}
	return why
}

// peerOf returns the peer that has a key, or an error that matches ErrUnknownPeer.
func (t *Tunnel) peerOf(f Fingerprint) (*Peer, error) {
	if p := t.roster.Load().known[f]; p != nil {
		return p, nil
	}
	return nil, unknownKey(f)
}

// listenTLS is the configuration for being called by any peer.
func (t *Tunnel) listenTLS(table *halfOpen) *tls.Config {
	answer := func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c, from, offered := hello.Context().Value(callerKey{}).(*caller), hello.Conn.RemoteAddr(), hello.SupportedProtos
		bearer := c.roster.bearer(offered)
		if bearer != nil && bearer.calls.Tokens() < 1 || !table.hello(c, bearer) {
			return nil, t.refuse(table, c, from, errBusy)
		}
		if !slices.Contains(offered, alpn) {
			// With no certificate to show the handshake ends in an alert, as that of any
			// server that is asked for a protocol or a name that it does not have.
			_ = t.refuse(table, c, from, fmt.Errorf("%w: %w: it offers %.32q, not %q; if it is one of yours, upgrade the older of the two",
				ErrProtocol, ReasonVersion, offered[:min(len(offered), 1)], alpn))
			return nil, nil
		}
		if tcp, ok := hello.Conn.(TCPConn); ok && bearer != nil {
			tcp.SetDeadline(time.Now().Add(handshakeTimeout))
		}
		return tlsConfig(c.roster.cert, func(cs tls.ConnectionState) error {
			got, err := fingerprintIn(cs)
			if err == nil {
				_, err = t.peerOf(got)
			}
			if err != nil {
				return t.refuse(table, c, from, err)
			}
			return nil
		}), nil
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{alpn}, SessionTicketsDisabled: true, GetConfigForClient: answer}
}

// listenQUIC starts the listening side.
func (t *Tunnel) listenQUIC() error {
	// Both keys outlive a restart, so that peers learn of it from the answer to their
	// next packet (RFC 9000 section 10.3), and are spared a Retry (section 8.1.3).
	resetKey := quic.StatelessResetKey(t.cfg.Key.derive("stateless reset"))
	tokenKey := quic.TokenGeneratorKey(t.cfg.Key.derive("address validation"))
	t.responder = newResponder(t, t.udp)
	t.wg.Go(t.responder.serve)
	t.sorter = newSorter(repeating(t.responder, t.cfg.Repeat))
	t.sorter.responder = t.responder
	t.transport = &quic.Transport{
		Conn:                newSocket(t.sorter, true),
		StatelessResetKey:   &resetKey,
		TokenGeneratorKey:   &tokenKey,
		VerifySourceAddress: func(net.Addr) bool { return t.halfQUIC.retry() },
		ConnContext: func(ctx context.Context, from *quic.ClientInfo) (context.Context, error) {
			c := t.newCaller(from.RemoteAddr, from.AddrVerified)
			if err := t.halfQUIC.enter(c); err != nil {
				t.refused.note(from.RemoteAddr, err)
				return nil, err
			}
			context.AfterFunc(ctx, func() { t.halfQUIC.leave(c, ctx.Err()) })
			return context.WithValue(ctx, callerKey{}, c), nil
		},
	}
	conf := t.quicConfig()
	conf.GetConfigForClient = func(from *quic.ClientInfo) (*quic.Config, error) {
		conf := t.quicConfig()
		conf.Tracer = t.accounts.tracer(from.RemoteAddr)
		conf.MaxIncomingStreams = maxStreams
		conf.HandshakeIdleTimeout = t.halfQUIC.timeout(t.newCaller(from.RemoteAddr, from.AddrVerified))
		return conf, nil
	}
	// Early only to have a connection in hand that may have to give way. There is no 0-RTT.
	ln, err := t.transport.ListenEarly(t.listenTLS(t.halfQUIC), conf)
	if err != nil {
		return err
	}
	t.quicLn = ln
	t.wg.Go(func() {
		for {
			conn, err := ln.Accept(t.ctx)
			if err != nil {
				return
			}
			t.wg.Go(func() { t.greetQUIC(conn) })
		}
	})
	return nil
}

// greetQUIC waits for the end of a handshake, and serves the connection if it is a
// peer's.
func (t *Tunnel) greetQUIC(conn *quic.Conn) {
	c := conn.Context().Value(callerKey{}).(*caller)
	ctx, cancel := context.WithCancel(conn.Context())
	defer cancel()
	t.halfQUIC.endsBy(c, cancel)
	select {
	case <-conn.HandshakeComplete():
		if t.halfQUIC.leave(c, nil) {
			t.serveQUIC(conn, c.roster.own)
			return
		}
	case <-ctx.Done():
	}
	conn.CloseWithError(quic.ApplicationErrorCode(ReasonLost), "") // no refusal: it may call again at once
}

// acceptTCP is the listening side. Where it fails, for want of descriptors most likely,
// it pauses and then takes back those that strangers hold.
func (t *Tunnel) acceptTCP() {
	pause := backoff{min: 5 * time.Millisecond, max: 250 * time.Millisecond}
	for {
		accepted, err := t.tcpLn.AcceptTCP()
		if err != nil {
			if t.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			t.cfg.Logger.Error("accept", "err", err)
			pause.wait(t.ctx, nil)
			t.halfTCP.shed()
			continue
		}
		pause.reset()
		conn := t.accounts.countTCP(accepted, false)
		c := t.newCaller(conn.RemoteAddr(), true)
		c.end = func() { conn.SetDeadline(time.Unix(1, 0)) } // Close would wait for the reader
		conn.SetDeadline(time.Now().Add(t.halfTCP.timeout(c)))
		_ = t.halfTCP.enter(c) // calls that can be ended make no overhang
		// Where the processor is short, later calls are not to take the place of one whose
		// token has come and was not looked at.
		running := make(chan struct{})
		t.wg.Go(func() {
			close(running)
			if err := t.serveTCP(conn, c); err != nil {
				resetTCP(conn)
			}
		})
		<-running
	}
}

// greetTCP finds out which peer calls. The call is returned with an error too.
func (t *Tunnel) greetTCP(conn *countedTCP, who *caller) (p *Peer, c *tcpCall, err error) {
	c = &tcpCall{Plain, conn, conn, keys{own: who.roster.own}}
	if t.allows(Plain) {
		c.keys.peer, err = readPlain(conn, c.keys.own)
	} else {
		tc := tls.Server(conn, t.listenTLS(t.halfTCP))
		c.carrier, c.rw = TLS, tc
		// The context has no end: serveTCP sees to that of the connection.
		if err = tc.HandshakeContext(context.WithValue(context.Background(), callerKey{}, who)); err == nil {
			c.keys.peer, err = fingerprintIn(tc.ConnectionState())
		} else if _, noTLS := errors.AsType[tls.RecordHeaderError](err); noTLS {
			err = fmt.Errorf("%w: %w", ErrProtocol, err)
		}
	}
	if err == nil {
		p, err = t.peerOf(c.keys.peer)
	}
	if err != nil {
		return nil, c, t.refuse(t.halfTCP, who, conn.RemoteAddr(), err)
	}
	p.chargeTCP(conn)
	if !t.halfTCP.leave(who, nil) {
		return nil, c, errBusy
	}
	return p, c, nil
}
