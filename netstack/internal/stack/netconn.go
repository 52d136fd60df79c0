package stack

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
)

// A netConn is a conn that behaves like a socket of the host, except that it has no write deadline. Unlike a stream, it
// may be closed during a read or a write.
type netConn struct {
	*conn
	// readDeadline is nil if there is none.
	readDeadline            atomic.Pointer[time.Time]
	resetsOnClose, isClosed atomic.Bool

	// readMu is held during a read, and guards the fields below.
	readMu sync.Mutex
	// first is the byte that WaitRead has read ahead, if hasFirst is set.
	first    [1]byte
	hasFirst bool
	// readErr is how the input has ended. gVisor reports that only once.
	readErr error

	// writeMu is held during a write.
	writeMu sync.Mutex
}

// DialConn is like Dial for a relay that expects a socket. That relay must have reserved its own memory.
func (s *Stack) DialConn(ctx context.Context, source, to netip.AddrPort) (net.Conn, error) {
	c, err := s.dial(ctx, source, to, budget.EndpointCost, nil)
	if err != nil {
		return nil, &net.OpError{
			Op:     "dial",
			Net:    "tcp",
			Source: net.TCPAddrFromAddrPort(source),
			Addr:   net.TCPAddrFromAddrPort(to),
			Err:    err,
		}
	}
	return &netConn{conn: c}, nil
}

// WaitRead blocks until Read would return, so that an idle relay needs no buffer.
func (c *netConn) WaitRead() {
	c.readMu.Lock()
	defer c.readMu.Unlock()
	n, _ := c.read(c.first[:]) // Read repeats the error.
	c.hasFirst = c.hasFirst || n > 0
}

func (c *netConn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	c.readMu.Lock()
	defer c.readMu.Unlock()
	return c.read(b)
}

// read waits for at least one byte. The caller holds readMu.
func (c *netConn) read(b []byte) (int, error) {
	for !c.isClosed.Load() {
		var expired <-chan time.Time
		if deadline := c.readDeadline.Load(); deadline != nil {
			if time.Until(*deadline) <= 0 {
				return 0, os.ErrDeadlineExceeded
			}
			expired = time.After(time.Until(*deadline))
		}
		if n := c.take(b); n > 0 {
			return n, nil
		}
		if c.readErr != nil {
			return 0, c.readErr
		}
		if f := c.frozen.Load(); f != nil {
			f.Park(c.broken)
			return 0, net.ErrClosed
		}
		select {
		case <-c.readable:
		case <-expired:
		}
	}
	return 0, net.ErrClosed
}

// take copies the bytes that have arrived, and records the end of the input. The caller holds readMu.
func (c *netConn) take(b []byte) (n int) {
	if c.hasFirst {
		n = copy(b, c.first[:])
		c.hasFirst = false
	}
	if n == len(b) || c.readErr != nil {
		return n
	}
	more, err := c.TryRead(b[n:])
	if err != relay.ErrWouldBlock {
		c.readErr = err
	}
	return n + more
}

func (c *netConn) Write(b []byte) (int, error) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	if c.isClosed.Load() {
		return 0, net.ErrClosed
	}
	if err := c.Send(b); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Close interrupts a read or a write. It resets the connection if it interrupts a write, or after SetLinger(0).
func (c *netConn) Close() error {
	wasClosed := c.isClosed.Swap(true)
	if wasClosed {
		return net.ErrClosed
	}
	if c.frozen.Load() != nil { // Only a reset ends a parked read.
		c.Reset()
	}
	c.wakeReader()
	c.readMu.Lock()
	defer c.readMu.Unlock()
	isGraceful := !c.resetsOnClose.Load() && !c.hasFirst && c.writeMu.TryLock()
	if !isGraceful {
		c.Reset()
		c.writeMu.Lock()
	}
	defer c.writeMu.Unlock()
	c.conn.Close()
	return nil
}

// SetLinger is like that of [net.TCPConn], but Close never waits.
func (c *netConn) SetLinger(seconds int) error {
	c.resetsOnClose.Store(seconds == 0)
	return nil
}

func (c *netConn) SetReadDeadline(t time.Time) error {
	if t.IsZero() {
		c.readDeadline.Store(nil)
	} else {
		c.readDeadline.Store(&t)
	}
	c.wakeReader()
	return nil
}

func (c *netConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *netConn) SetWriteDeadline(time.Time) error { return os.ErrNoDeadline }
func (c *netConn) LocalAddr() net.Addr              { return net.TCPAddrFromAddrPort(c.account.flow.local) }
func (c *netConn) RemoteAddr() net.Addr             { return net.TCPAddrFromAddrPort(c.account.flow.remote) }
