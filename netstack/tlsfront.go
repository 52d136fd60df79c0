//go:build !slim

package netstack

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"sheaf/netstack/system"
)

// A TLSFront is the TLS server of one address, in front of a plain server: what a
// Terminator does there beyond carrying bytes. It may be that of several addresses.
//
// The plain server is still dialed first, and the client's TCP connection completed only
// then, so that a refusal is one. The handshake follows. The plain server sees nothing of
// it until it is finished, or a connection that ends without a byte where it fails. End
// of file is a close_notify and a FIN in both directions; a FIN alone is one as well
// where a record ends, since many clients do no better, and otherwise a fault, which
// resets both sides.
type TLSFront struct {
	cfg                     TLSFrontConfig
	active                  atomic.Int64
	opened, resumed, failed atomic.Uint64
}

// NewTLSFront returns a TLSFront for a TerminateConfig.
func NewTLSFront(cfg TLSFrontConfig) *TLSFront { return &TLSFront{cfg: cfg} }

// Stats returns the counters so far.
func (f *TLSFront) Stats() TLSFrontStats {
	return TLSFrontStats{Active: f.active.Load(), Opened: f.opened.Load(), Resumed: f.resumed.Load(), Failed: f.failed.Load()}
}

// fail counts and reports a failed handshake.
func (f *TLSFront) fail(client netip.AddrPort, err error) {
	f.failed.Add(1)
	if f.cfg.Failed != nil {
		f.cfg.Failed(client, err)
	}
}

// shake does the handshake, and tells the server of it where it should know.
func (t *Terminator) shake(f *TLSFront, near *stackEnd, socket *socketEnd, ends endpoints) (*tlsEnd, error) {
	ctx, cancel := context.WithTimeoutCause(t.ctx, t.cfg.Limits.Handshake, system.ETIMEDOUT)
	defer cancel()
	cfg := f.cfg.Config()
	raw := &stackConn{end: near, endpoints: ends, waits: true}
	secured := &tlsEnd{stackEnd: near, conn: tls.Server(raw, cfg)}
	if err := secured.conn.HandshakeContext(ctx); err != nil {
		if cause := context.Cause(ctx); cause != nil {
			err = cause
		}
		return nil, err
	}
	secured.recordLimit = recordLimit(raw.flight)
	raw.waits, raw.flight = false, nil
	state := secured.conn.ConnectionState()
	if f.cfg.Proxy {
		var leaf *x509.Certificate
		if len(cfg.Certificates) > 0 {
			leaf = cfg.Certificates[0].Leaf
		}
		header, err := tlsProxyHeader(ends.client, ends.server, &state, leaf)
		if err == nil {
			_, err = socket.Write(header) // a new connection has room for it
		}
		if err != nil {
			return nil, err
		}
	}
	f.opened.Add(1)
	if state.DidResume {
		f.resumed.Add(1)
	}
	return secured, nil
}

// endpoints are who talks to whom over a connection of the stack.
type endpoints struct{ client, server netip.AddrPort }

// A tlsEnd is a stackEnd whose bytes crypto/tls seals and opens. Like one it holds no
// buffer while it waits, but for what crypto/tls has of a record that is not whole.
type tlsEnd struct {
	*stackEnd
	conn        *tls.Conn
	recordLimit int // The client accepts this much data in one record.
}

// client describes the other end after the handshake.
func (e *tlsEnd) client() UpstreamClient {
	state := e.conn.ConnectionState()
	client := UpstreamClient{Protocol: state.NegotiatedProtocol}
	if len(state.VerifiedChains) > 0 {
		client.Identity, _ = firstCommonName(state.PeerCertificates[0])
	}
	return client
}

func (e *tlsEnd) receive(memory *budget) (*chunk, int, error) {
	for {
		c := memory.chunk()
		n, err := e.conn.Read(c.bytes)
		if n > 0 {
			return c, n, nil // an error will be there the next time
		}
		memory.put(c)
		if errors.Is(err, errNotYet) {
			err = e.await()
		}
		if err != nil {
			return nil, 0, err
		}
	}
}

func (e *tlsEnd) send(b []byte) error {
	for content := range slices.Chunk(b, e.recordLimit) {
		if _, err := e.conn.Write(content); err != nil {
			return err
		}
	}
	return nil
}

func (e *tlsEnd) closeWrite() error {
	if err := e.conn.CloseWrite(); err != nil {
		return err
	}
	return e.stackEnd.closeWrite()
}

// A stackConn is a stackEnd as crypto/tls reads and writes it. Deadlines do nothing: who
// ends a connection calls abort, which wakes the others.
type stackConn struct {
	end *stackEnd
	endpoints
	waits  bool   // Read waits for bytes rather than return errNotYet; while the handshake lasts
	flight []byte // This is a copy of the first bytes that the handshake has read.
}

func (c *stackConn) Read(b []byte) (int, error) {
	for {
		n, err := c.end.read(b)
		if c.waits {
			c.flight = append(c.flight, b[:min(n, maxHelloFlight-len(c.flight))]...)
		}
		if err == errNotYet && c.waits {
			if err = c.end.await(); err == nil {
				continue
			}
		}
		return n, err
	}
}

func (c *stackConn) Write(b []byte) (int, error) {
	if err := c.end.send(b); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Close is what HandshakeContext calls to end a handshake.
func (c *stackConn) Close() error {
	c.end.abort()
	return nil
}

func (c *stackConn) LocalAddr() net.Addr              { return net.TCPAddrFromAddrPort(c.server) }
func (c *stackConn) RemoteAddr() net.Addr             { return net.TCPAddrFromAddrPort(c.client) }
func (c *stackConn) SetDeadline(time.Time) error      { return nil }
func (c *stackConn) SetReadDeadline(time.Time) error  { return nil }
func (c *stackConn) SetWriteDeadline(time.Time) error { return nil }
