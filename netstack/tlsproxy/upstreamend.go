package tlsproxy

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync/atomic"

	"sheaf/internal/base/carryover"
	"sheaf/internal/base/system"
	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
)

func isHangUp(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, system.ECONNRESET) || errors.Is(err, system.EPIPE)
}

// describeClose gives one name to all the ways in which a server can hang up.
func describeClose(err error) error {
	if isHangUp(err) {
		return ErrUpstreamClosed
	}
	return err
}

// An upstreamEnd reports the server's first reaction. A handshake alone proves little, because a
// TLS 1.3 server rejects a client certificate only afterwards.
type upstreamEnd struct {
	relay.End
	upstream   *Upstream
	hasReacted bool // hasReacted is set by the first Receive.
	aborted    atomic.Bool
	waiting    atomic.Bool // The client has sent data, and has not closed its side.
}

func (e *upstreamEnd) Receive(memory *budget.Budget) (*budget.Chunk, int, error) {
	c, n, err := e.receive(memory)
	if e.hasReacted {
		return c, n, err
	}
	e.hasReacted = true
	switch outcome := describeClose(err); {
	case e.aborted.Load():
	case err == nil && e.upstream.TLS == nil && expectsTLS(c.Bytes[:n]):
		e.upstream.report(ErrUpstreamExpectsTLS)
	case outcome != ErrUpstreamClosed || e.waiting.Load():
		e.upstream.report(outcome)
	}
	return c, n, err
}

// receive discards the server's data if the connection may no longer be used.
func (e *upstreamEnd) receive(memory *budget.Budget) (*budget.Chunk, int, error) {
	c, n, err := e.End.Receive(memory)
	verdict := e.upstream.check()
	if verdict == nil {
		return c, n, err
	}
	if err == nil {
		memory.Put(c)
	}
	return nil, 0, verdict
}

func (e *upstreamEnd) Send(b []byte) error {
	if err := e.upstream.check(); err != nil {
		e.Reset()
		return err
	}
	e.waiting.Store(true)
	return e.End.Send(b)
}

func (e *upstreamEnd) CloseWrite() error {
	e.waiting.Store(false)
	return e.End.CloseWrite()
}

// Parts implements [carryover.Saver].
func (e *upstreamEnd) Parts() []carryover.Part {
	return carryover.PartsOf(e.End, carryover.SaveFunc(func(to carryover.Slot) error {
		if e.upstream.Identity != nil {
			to.Own.Identity = e.upstream.Identity()
		}
		return nil
	}))
}

func (e *upstreamEnd) Reset() {
	e.aborted.Store(true)
	e.End.Reset()
}

// expectsTLS reports whether a server's first bytes show that it does not accept unencrypted clients.
func expectsTLS(b []byte) bool {
	info, _ := cutInfo(b)
	return info.requiresTLS() || isAlertRecord(b)
}

// isAlertRecord reports whether b is one unencrypted TLS alert (RFC 8446 section 6).
func isAlertRecord(b []byte) bool {
	return len(b) == 7 && b[0] == alertRecord && b[1] == 3 && b[3] == 0 && b[4] == 2
}

// A tlsSocketEnd is a socket on which the gateway is the TLS client.
type tlsSocketEnd struct {
	*relay.Socket
	conn     *Conn
	nats     *NATSConn // nats lies below conn, and may be nil.
	first    [1]byte
	hasFirst bool // hasFirst is set if first has been read ahead of Receive.
}

func newTLSSocketEnd(socket *relay.Socket, raw net.Conn, cfg *tls.Config) *tlsSocketEnd {
	return &tlsSocketEnd{Socket: socket, conn: newClientConn(raw, cfg)}
}

// Receive returns at most one record, because a client may be unable to hold two that have been joined. It first
// waits for a single byte, so that an idle connection holds no chunk.
func (e *tlsSocketEnd) Receive(memory *budget.Budget) (*budget.Chunk, int, error) {
	if err := e.readFirst(); err != nil {
		return nil, 0, err
	}
	e.hasFirst = false
	c := memory.Chunk()
	c.Bytes[0] = e.first[0]
	return c, 1 + e.conn.readRest(c.Bytes[1:]), nil
}

// readFirst waits for the next byte, unless that has been read.
func (e *tlsSocketEnd) readFirst() error {
	if e.hasFirst {
		return nil
	}
	_, err := io.ReadFull(e.conn, e.first[:])
	e.hasFirst = err == nil
	return err
}

// Parts implements [carryover.Saver].
func (e *tlsSocketEnd) Parts() []carryover.Part {
	return e.conn.parts(e.Socket, func(end *carryover.End) {
		if e.nats != nil {
			end.Unread = append(end.Unread, e.nats.unread...)
		}
	})
}

func (e *tlsSocketEnd) Send(b []byte) error {
	_, err := e.conn.Write(b)
	return err
}

func (e *tlsSocketEnd) CloseWrite() error {
	if err := e.conn.CloseWrite(); err != nil {
		return err
	}
	// The server may have reacted to the close_notify and gone, with data still to be read.
	_ = e.Socket.CloseWrite()
	return nil
}

// A socketConn is a socket's connection whose reads do not take a reset for an end of file.
type socketConn struct {
	net.Conn
	socket *relay.Socket
}

func connOf(socket *relay.Socket) net.Conn { return socketConn{socket.Conn, socket} }

func (c socketConn) Read(b []byte) (int, error) { return relay.Read(c.socket, b) }

func (c socketConn) Write(b []byte) (int, error) {
	if err := c.socket.Send(b); err != nil {
		return 0, err
	}
	return len(b), nil
}
