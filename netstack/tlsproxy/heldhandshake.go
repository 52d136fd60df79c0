package tlsproxy

import (
	"context"
	"crypto/tls"
	"errors"
	"iter"
	"net"
	"os"
	"time"

	"sheaf/netstack/internal/relay"
)

// A heldHandshake is the gateway's handshake with a server, which pauses before the gateway's last flight. The server
// has shown its certificate and its choices by then. It starts its timer for the client's login only after that
// flight, so the flight waits for as long as the client's own handshake takes. The flight's certificate is chosen
// only then.
type heldHandshake struct {
	end  *tlsSocketEnd
	conn heldConn
	// state is what the server has chosen.
	state tls.ConnectionState
	// isAsked is set if the server has asked for a certificate, which the handshake then waits for.
	isAsked     bool
	certificate *tls.Certificate

	// crypto/tls runs as a coroutine, because in TLS 1.2 it goes on to read the server's answer to that flight.
	resume func() (struct{}, bool)
	stop   func()
	err    error

	awaitsTicket bool
}

// beginHandshake runs a handshake up to the last flight. The caller must call finish or stop, even after an error.
// If asked is nil, the settings answer a request for a certificate.
func beginHandshake(
	ctx context.Context, server *relay.Socket, cfg *tls.Config, asked func(*tls.CertificateRequestInfo),
) (*heldHandshake, error) {
	h := &heldHandshake{conn: heldConn{Conn: connOf(server)}}
	own := cfg.Clone()
	survey, _ := cfg.ClientSessionCache.(ticketSurvey)
	if survey != nil {
		own.ClientSessionCache = interruptingCache{survey, h}
	}
	own.VerifyConnection = func(state tls.ConnectionState) error {
		h.state = state
		h.conn.isHolding = true
		if cfg.VerifyConnection == nil {
			return nil
		}
		return cfg.VerifyConnection(state)
	}
	if asked != nil {
		own.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			asked(request)
			return h.awaitCertificate()
		}
	}
	h.end = newTLSSocketEnd(server, &h.conn, own)
	h.resume, h.stop = iter.Pull(func(yield func(struct{}) bool) {
		h.conn.pause = yield
		h.err = h.end.conn.Handshake(context.Background())
	})
	began := time.Now()
	h.advance(ctx)
	switch {
	case h.err != nil:
		_ = h.conn.release() // These bytes are an alert, which only serves the server's log.
	case survey != nil && survey.NeedsAnswer():
		return h, h.awaitTicket(ctx, 2*time.Since(began)+ticketDelay)
	}
	return h, h.err
}

// advance runs the handshake until it pauses or ends. The end of ctx interrupts it, but does not affect a pause.
func (h *heldHandshake) advance(ctx context.Context) {
	stop := context.AfterFunc(ctx, h.end.Socket.Reset)
	h.resume()
	if !stop() {
		h.err = ctx.Err()
	}
}

// awaitCertificate pauses the handshake until finish has the certificate.
func (h *heldHandshake) awaitCertificate() (*tls.Certificate, error) {
	h.isAsked = true
	if !h.conn.pause(struct{}{}) {
		return nil, net.ErrClosed
	}
	return h.certificate, nil
}

// ticketDelay is how long a server may take to make a session ticket.
const ticketDelay = 100 * time.Millisecond

// A ticketSurvey is a session cache whose owner must know whether the server sends tickets before it answers
// the client. A ticket follows the last flight, so a handshake is not held back while NeedsAnswer reports true.
// It then presents no certificate, and fails if the server requires one.
type ticketSurvey interface {
	tls.ClientSessionCache
	NeedsAnswer() bool
}

// An interruptingCache ends the wait of awaitTicket.
type interruptingCache struct {
	tls.ClientSessionCache
	handshake *heldHandshake
}

func (c interruptingCache) Put(key string, session *tls.ClientSessionState) {
	c.ClientSessionCache.Put(key, session)
	if h := c.handshake; h.awaitsTicket {
		h.conn.SetReadDeadline(time.Now())
	}
}

// awaitTicket completes the handshake. In TLS 1.3 it then reads until a ticket or data has come, or the time is up.
func (h *heldHandshake) awaitTicket(ctx context.Context, limit time.Duration) error {
	end, err := h.finish(ctx, new(tls.Certificate))
	if err != nil || h.state.Version != tls.VersionTLS13 {
		return err
	}
	h.awaitsTicket = true
	h.conn.SetReadDeadline(time.Now().Add(limit))
	err = end.readFirst()
	h.conn.SetReadDeadline(time.Time{})
	h.awaitsTicket = false
	if h.isAsked && !errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	return nil // crypto/tls repeats any error but a timeout.
}

// finish sends the last flight, and completes the handshake. The certificate is used if the server has asked for one.
func (h *heldHandshake) finish(ctx context.Context, certificate *tls.Certificate) (*tlsSocketEnd, error) {
	defer h.stop()
	h.certificate = certificate
	if err := h.conn.release(); err != nil {
		return nil, err
	}
	h.advance(ctx)
	return h.end, h.err
}

// A heldConn keeps what is written while isHolding is set. A read that would wait for the answer to it pauses.
type heldConn struct {
	net.Conn
	isHolding bool
	held      []byte // held is owned.
	// pause returns false if the handshake has been given up.
	pause func(struct{}) bool
}

func (c *heldConn) Write(b []byte) (int, error) {
	if !c.isHolding {
		return c.Conn.Write(b)
	}
	c.held = append(c.held, b...)
	return len(b), nil
}

func (c *heldConn) Read(b []byte) (int, error) {
	if len(c.held) > 0 && !c.pause(struct{}{}) {
		return 0, net.ErrClosed
	}
	return c.Conn.Read(b)
}

func (c *heldConn) release() error {
	held := c.held
	c.isHolding = false
	c.held = nil
	c.pause = nil
	if len(held) == 0 {
		return nil
	}
	_, err := c.Conn.Write(held)
	return err
}
