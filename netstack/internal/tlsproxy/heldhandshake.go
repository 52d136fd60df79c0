package tlsproxy

import (
	"context"
	"crypto/tls"
	"iter"
	"net"

	"sheaf/netstack/internal/relay"
)

// A heldHandshake is the gateway's handshake with a server, which pauses before the gateway's last flight. The server
// has shown its certificate and its choices by then. It starts its timer for the client's login only after that
// flight, so the flight waits for as long as the client's own handshake takes.
type heldHandshake struct {
	end  *tlsSocketEnd
	conn heldConn
	// state is what the server has chosen.
	state tls.ConnectionState

	// crypto/tls runs as a coroutine, because in TLS 1.2 it goes on to read the server's answer to that flight.
	resume func() (struct{}, bool)
	stop   func()
	err    error
}

// beginHandshake runs a handshake up to the last flight. The caller must call finish or stop, even after an error.
func beginHandshake(ctx context.Context, server *relay.Socket, cfg *tls.Config) (*heldHandshake, error) {
	h := &heldHandshake{conn: heldConn{Conn: connOf(server)}}
	own := cfg.Clone()
	own.VerifyConnection = func(state tls.ConnectionState) error {
		h.state, h.conn.isHolding = state, true
		if cfg.VerifyConnection == nil {
			return nil
		}
		return cfg.VerifyConnection(state)
	}
	h.end = newTLSSocketEnd(server, &h.conn, own)
	h.resume, h.stop = iter.Pull(func(yield func(struct{}) bool) {
		h.conn.pause = yield
		h.err = h.end.conn.HandshakeContext(ctx)
	})
	h.resume()
	if h.err != nil {
		_ = h.conn.release() // These bytes are an alert, which only serves the server's log.
	}
	return h, h.err
}

// finish sends the last flight, and completes the handshake.
func (h *heldHandshake) finish() (*tlsSocketEnd, error) {
	defer h.stop()
	if err := h.conn.release(); err != nil {
		return nil, err
	}
	h.resume()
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
	c.isHolding, c.held, c.pause = false, nil, nil
	if len(held) == 0 {
		return nil
	}
	_, err := c.Conn.Write(held)
	return err
}
