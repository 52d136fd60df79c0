//go:build linux && !slim

package vsock

import (
	"context"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"sheaf/netstack/vsock/vsockaddr"
)

// maxWrite is the most bytes of a Write that are handed to a stream at once, because a stream's counters have 32
// bits.
const maxWrite = 1 << 30

// A conn is a net.Conn for a stream of a vhost-user port. It supports CloseWrite, WaitRead, and SetLinger(0) to
// make Close send a reset. It does not support deadlines. It returns unix.ECONNRESET if the guest has reset the
// stream or has gone, and unix.EPIPE if the guest has stopped receiving.
type conn struct {
	session       *session
	stream        *stream // guarded by port.mu
	local, remote Addr
	hard          bool // whether Close sends a reset; guarded by port.mu

	writing sync.Mutex // serialises calls to Write
}

var _ net.Conn = (*conn)(nil)

// newConn returns a conn for st. The caller must hold port.mu.
func newConn(s *session, st *stream) *conn {
	st.changed.L = &s.port.mu
	return &conn{
		session: s, stream: st,
		local:  Addr{CID: vsockaddr.HostCID, Port: st.local},
		remote: Addr{Guest: s.port.name, CID: s.port.cid, Port: st.peer},
	}
}

func (c *conn) lock()   { c.session.port.mu.Lock() }
func (c *conn) unlock() { c.session.port.mu.Unlock() }

// awaitOpen waits for the guest to answer a connection request. It closes the stream on error.
func (c *conn) awaitOpen(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() {
		c.lock()
		defer c.unlock()
		c.stream.changed.Broadcast()
	})
	defer stop()
	c.lock()
	defer c.unlock()
	for c.stream.phase == connecting && ctx.Err() == nil {
		c.stream.changed.Wait()
	}
	err := c.stream.err
	if c.stream.phase == connecting {
		err = context.Cause(ctx)
	}
	if err != nil {
		c.session.close(c.stream, true)
	}
	return err
}

// WaitRead blocks until Read would not, so that a caller needs no buffer while it waits.
func (c *conn) WaitRead() {
	c.lock()
	defer c.unlock()
	c.waitRead()
}

func (c *conn) waitRead() {
	for !c.stream.readable() {
		c.stream.changed.Wait()
	}
}

func (c *conn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	c.lock()
	defer c.unlock()
	c.waitRead()
	n, err := c.stream.read(b)
	c.session.table.ready(c.stream)
	c.session.wakeSender()
	return n, err
}

// Write blocks until all of b has been copied to the guest's buffers, which requires credit from the guest.
func (c *conn) Write(b []byte) (n int, err error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.lock()
	defer c.unlock()
	for {
		if err := c.stream.writable(); err != nil || len(b) == n {
			return n, err
		}
		n += c.write(b[n:min(len(b), n+maxWrite)])
	}
}

// write sends b, which must not exceed maxWrite bytes. It sends less only if the stream stops being writable.
func (c *conn) write(b []byte) int {
	s := c.stream
	before := s.sent
	s.out = b
	c.session.table.ready(s)
	c.session.wakeSender()
	for len(s.out) > 0 {
		s.changed.Wait()
	}
	return int(s.sent - before)
}

// CloseWrite shuts down the sending direction. The guest reads the data written so far, and then EOF.
func (c *conn) CloseWrite() error {
	c.lock()
	defer c.unlock()
	if err := c.stream.writable(); err != nil && err != unix.EPIPE {
		return err
	}
	c.stream.end(noSend)
	c.session.table.ready(c.stream)
	c.session.wakeSender()
	c.stream.changed.Broadcast()
	return nil
}

// SetLinger(0) makes Close reset the stream, as for a net.TCPConn.
func (c *conn) SetLinger(sec int) error {
	c.lock()
	defer c.unlock()
	c.hard = sec == 0
	return nil
}

// Close shuts down both directions. Data from completed Writes is already in the guest's buffers.
func (c *conn) Close() error {
	c.lock()
	defer c.unlock()
	if !c.stream.held {
		return net.ErrClosed
	}
	c.session.close(c.stream, c.hard)
	c.stream.changed.Broadcast()
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

// SetDeadline, SetReadDeadline and SetWriteDeadline return os.ErrNoDeadline. Use Close to unblock a call.
func (c *conn) SetDeadline(time.Time) error      { return os.ErrNoDeadline }
func (c *conn) SetReadDeadline(time.Time) error  { return os.ErrNoDeadline }
func (c *conn) SetWriteDeadline(time.Time) error { return os.ErrNoDeadline }
