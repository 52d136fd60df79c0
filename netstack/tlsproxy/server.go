package tlsproxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"sync/atomic"

	"sheaf/netstack/internal/relay"
	"sheaf/netstack/stats"
)

// ErrHandshakeAbandoned reports that a client hung up after the server had answered its ClientHello.
// Some clients reject a certificate in this way, whereas a port check sends no ClientHello.
var ErrHandshakeAbandoned = errors.New("the client hung up during the handshake")

// ServerConfig describes a TLS server and its unencrypted backend.
type ServerConfig struct {
	// Config returns the settings for the next connection, which are not modified. If Proxy is set,
	// the first certificate must have its Leaf.
	Config func() *tls.Config

	// To is the backend's address. It is passed to TerminateConfig.Dial.
	To netip.AddrPort

	// Proxy starts each backend connection with a PROXY protocol version 2 header, which holds the
	// client's address, the address that it dialled, and its TLS session. The backend must expect it.
	Proxy bool

	// Terminates decides whether the server answers a ClientHello, where other clients can be passed through.
	// It is nil if the server answers all clients.
	Terminates func(*tls.ClientHelloInfo) bool

	// Failed is called for each failed handshake, possibly concurrently. It may be nil.
	Failed func(client netip.AddrPort, err error)
}

// ServerStats holds the counters of a TLS server. See [stats.TLSServer].
type ServerStats = stats.TLSServer

// A Server terminates TLS for an unencrypted backend. It may serve several addresses.
//
// A half-close is passed on as a close_notify and a FIN. A client's FIN without a close_notify also
// counts as a half-close if it follows a complete record, because many clients send none. A FIN
// inside a record resets both sides.
type Server struct {
	cfg                     ServerConfig
	active                  atomic.Int64
	opened, resumed, failed atomic.Uint64
}

// NewServer returns a Server.
func NewServer(cfg ServerConfig) *Server { return &Server{cfg: cfg} }

// Stats returns the current counters.
func (s *Server) Stats() ServerStats {
	return ServerStats{
		Active:  s.active.Load(),
		Opened:  s.opened.Load(),
		Resumed: s.resumed.Load(),
		Failed:  s.failed.Load(),
	}
}

// Backend returns the address of a server's backend. Like [Accept], it is not a method because
// Server is part of the public API.
func Backend(s *Server) netip.AddrPort { return s.cfg.To }

// CountResumed counts a session that the gateway's previous process has left as active, until done is called.
func CountResumed(s *Server) (done func()) {
	s.active.Add(1)
	return func() { s.active.Add(-1) }
}

// Select reads a client's first bytes, and reports whether the server should answer them. The stream yields those
// bytes again. The error is io.EOF if the client has left without any.
func Select(ctx context.Context, s *Server, client relay.Stream) (_ relay.Stream, terminates bool, err error) {
	if s.cfg.Terminates == nil {
		return client, true, nil
	}
	own := s.cfg.Config()
	flight := readFirstFlight(ctx, own, client)
	if len(flight.bytes) == 0 {
		return nil, false, io.EOF
	}
	return flight.replay(client), flight.checkAnswerable(own) == nil && s.cfg.Terminates(flight.hello), ctx.Err()
}

// Accept performs the server's handshake on a stream, and counts and reports the result. The session
// owns the stream. After an error the caller should close the stream without a reset, which could
// overtake the alert that gives the reason.
func Accept(ctx context.Context, s *Server, stream relay.Stream, client, server netip.AddrPort) (*Session, error) {
	return s.accept(ctx, s.cfg.Config(), &streamConn{stream: stream, client: client, server: server, handshaking: true})
}

// accept is [Accept] with the given settings.
func (s *Server) accept(ctx context.Context, cfg *tls.Config, raw *streamConn) (*Session, error) {
	session, err := s.handshake(ctx, cfg, raw)
	if err != nil {
		s.failed.Add(1)
		if s.cfg.Failed != nil {
			s.cfg.Failed(raw.client, err)
		}
		return nil, err
	}
	s.opened.Add(1)
	s.active.Add(1)
	if session.conn.ConnectionState().DidResume {
		s.resumed.Add(1)
	}
	return session, nil
}

func (s *Server) handshake(ctx context.Context, cfg *tls.Config, raw *streamConn) (*Session, error) {
	session := &Session{Stream: raw.stream, server: s, conn: NewServerConn(raw, cfg), raw: raw}
	err := session.conn.Handshake(ctx)
	if err == nil {
		err = raw.release()
	}
	if err != nil {
		if cause := context.Cause(ctx); cause != nil {
			err = cause
		} else if raw.written > 0 && isHangUp(err) {
			err = fmt.Errorf("%w: %w", ErrHandshakeAbandoned, err)
		}
		return nil, err
	}
	session.recordLimit = RecordLimit(raw.flight)
	raw.handshaking = false
	raw.flight = nil
	if !s.cfg.Proxy {
		return session, nil
	}
	var leaf *x509.Certificate
	if len(cfg.Certificates) > 0 {
		leaf = cfg.Certificates[0].Leaf
	}
	state := session.conn.ConnectionState()
	session.proxyHeader, err = tlsProxyHeader(raw.client, raw.server, &state, leaf)
	return session, err
}
