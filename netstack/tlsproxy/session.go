package tlsproxy

import (
	"crypto/sha256"
	"errors"
	"net"
	"net/netip"
	"time"

	"sheaf/internal/base/carryover"
	"sheaf/netstack/internal/relay"
)

// A Session is a client's connection after the handshake. It carries the decrypted bytes.
type Session struct {
	relay.Stream
	server      *Server
	conn        *Conn
	raw         *streamConn
	recordLimit int    // The client accepts this much data in one record.
	proxyHeader []byte // proxyHeader is nil unless the server has Proxy set.
	// cutter is set if the server's bytes come over the link, which does not keep the boundaries of its records.
	cutter *RecordCutter
}

// SendProxyHeader sends the PROXY header to the backend, if the server is configured to. It does not
// block, because a new connection always has room for it.
func (s *Session) SendProxyHeader(backend relay.Sender) error {
	header := s.proxyHeader
	s.proxyHeader = nil
	if header == nil {
		return nil
	}
	return backend.Send(header)
}

// client describes the other end of the session.
func (s *Session) client() UpstreamClient {
	state := s.conn.ConnectionState()
	client := UpstreamClient{Protocol: state.NegotiatedProtocol}
	if len(state.VerifiedChains) > 0 {
		client.Certificate = state.PeerCertificates[0]
		client.Fingerprint = sha256.Sum256(client.Certificate.Raw)
		client.Identity, _ = firstCommonName(client.Certificate)
	}
	return client
}

// TryRead implements relay.Stream. An incomplete record is kept until the next call.
func (s *Session) TryRead(b []byte) (int, error) {
	n, err := s.conn.Read(b)
	if n > 0 {
		return n, nil // crypto/tls repeats a permanent error on the next call.
	}
	return 0, err
}

// Send implements relay.Stream.
func (s *Session) Send(b []byte) error {
	for len(b) > 0 {
		n := s.cutter.cut(b, s.recordLimit)
		if _, err := s.conn.Write(b[:n]); err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}

// CloseWrite implements relay.Stream.
func (s *Session) CloseWrite() error {
	if err := s.conn.CloseWrite(); err != nil {
		return err
	}
	return s.Stream.CloseWrite()
}

// Flush implements relay.Flusher.
func (s *Session) Flush() { relay.Flush(s.Stream) }

// Parts implements [carryover.Saver].
func (s *Session) Parts() []carryover.Part {
	return s.conn.parts(s.Stream, func(end *carryover.End) {
		end.TLS.RecordLimit = s.recordLimit
		end.TLS.Cutter = s.cutter.Save()
		for _, certificate := range s.conn.ConnectionState().PeerCertificates {
			end.Chain = append(end.Chain, certificate.Raw)
		}
	})
}

// Close implements relay.Stream.
func (s *Session) Close() {
	s.Stream.Close()
	s.server.active.Add(-1)
}

// A streamConn presents a stream to crypto/tls as a net.Conn. It ignores deadlines, because a
// connection is ended by Reset, which interrupts blocked calls.
type streamConn struct {
	stream         relay.Stream
	client, server netip.AddrPort
	handshaking    bool   // During the handshake, Read waits instead of returning ErrWouldBlock.
	flight         []byte // flight is a copy of the first bytes that the handshake has read.
	read, written  int    // These count the bytes of the handshake.

	// isHolding keeps what the handshake writes in held, which is owned, until it reads again or has succeeded.
	// The alert of a failed handshake is therefore never sent.
	isHolding bool
	held      []byte
}

// release sends the bytes that have been held.
func (c *streamConn) release() error {
	if len(c.held) == 0 {
		return nil
	}
	held := c.held
	c.held = nil
	return c.stream.Send(held)
}

func (c *streamConn) Read(b []byte) (int, error) {
	if err := c.release(); err != nil {
		return 0, err
	}
	for {
		n, err := c.stream.TryRead(b)
		if !c.handshaking {
			return n, err
		}
		c.read += n
		c.flight = append(c.flight, b[:min(n, MaxFirstFlight-len(c.flight))]...)
		if !errors.Is(err, relay.ErrWouldBlock) {
			return n, err
		}
		if err := c.stream.WaitRead(); err != nil {
			return 0, err
		}
	}
}

func (c *streamConn) Write(b []byte) (int, error) {
	if c.handshaking && c.isHolding {
		c.held = append(c.held, b...)
	} else if err := c.stream.Send(b); err != nil {
		return 0, err
	}
	if c.handshaking {
		c.written += len(b)
	}
	return len(b), nil
}

// Close is called by HandshakeContext to interrupt a handshake.
func (c *streamConn) Close() error {
	c.stream.Reset()
	return nil
}

func (c *streamConn) LocalAddr() net.Addr              { return net.TCPAddrFromAddrPort(c.server) }
func (c *streamConn) RemoteAddr() net.Addr             { return net.TCPAddrFromAddrPort(c.client) }
func (c *streamConn) SetDeadline(time.Time) error      { return nil }
func (c *streamConn) SetReadDeadline(time.Time) error  { return nil }
func (c *streamConn) SetWriteDeadline(time.Time) error { return nil }
