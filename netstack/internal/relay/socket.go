package relay

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"

	"sheaf/internal/base/system"
	"sheaf/netstack/internal/budget"
)

// A Socket is the [End] for a net.Conn. It waits without a buffer if the connection is a Unix
// file descriptor, or has a WaitRead method that blocks until Read would return.
//
// Only CloseWrite and Close send a FIN. If the process dies before them, the kernel resets the connection.
type Socket struct {
	Conn net.Conn

	raw     syscall.RawConn       // raw is nil if the descriptor cannot be polled.
	poll    func(fd uintptr) bool // poll is stored so that Receive does not allocate a closure.
	closing sync.Once
	closed  chan struct{} // Reset and Close close it.
	// isSending is set during Send, and stays set if that fails.
	isSending     atomic.Bool
	isWriteClosed atomic.Bool
	// frozen is nil unless the socket is left to the gateway's next process.
	frozen atomic.Pointer[Frozen]

	// These fields are the argument and the results of poll.
	memory *budget.Budget
	got    *budget.Chunk
	n      int
	err    error
}

// A reportingConn is a TCP connection without a descriptor, which answers for itself what the kernel would be asked.
type reportingConn interface {
	// Unacknowledged returns how many written bytes the other side has not acknowledged.
	Unacknowledged() int
	// Health reports whether TCP is retransmitting, and whether the connection has ended.
	Health() (retransmits, ended bool)
}

// reportedBacklog returns the backlog of a connection without a descriptor, and whether it is known to have ended.
func (e *Socket) reportedBacklog() (b Backlog, ended bool) {
	c, ok := e.Conn.(reportingConn)
	if !ok {
		return b, false
	}
	b.Retransmits, ended = c.Health()
	if !ended {
		b.Bytes = c.Unacknowledged()
	}
	return b, ended
}

// Receive implements [End].
func (e *Socket) Receive(memory *budget.Budget) (*budget.Chunk, int, error) {
	if e.raw == nil {
		if w, ok := e.Conn.(interface{ WaitRead() }); ok {
			w.WaitRead()
		}
		c := memory.Chunk()
		n, err := Read(e, c.Bytes)
		if n == 0 && err != nil {
			memory.Put(c)
			return nil, 0, err
		}
		return c, n, nil // The next Read repeats any error.
	}
	e.memory = memory
	if err := e.raw.Read(e.poll); err != nil {
		return nil, 0, e.readError(err)
	}
	c := e.got
	e.got = nil
	switch {
	case e.err == nil && e.n > 0:
		return c, e.n, nil
	case e.err == nil:
		e.err = e.endOfFile()
	}
	memory.Put(c)
	return nil, 0, e.err
}

// Read is like the Read of the socket's connection, for a layer that has its own buffer. Like Receive, it does not
// take a reset for an end of file.
func Read(e *Socket, b []byte) (int, error) {
	n, err := e.Conn.Read(b)
	if err == io.EOF {
		return n, e.endOfFile()
	}
	return n, e.readError(err)
}

// Send implements [End].
func (e *Socket) Send(b []byte) error {
	e.isSending.Store(true)
	n, err := e.Conn.Write(b)
	if f := e.interruption(err); f != nil {
		f.Keep(b[n:])
		err = nil
	}
	e.isSending.Store(err != nil)
	return err
}

// CloseWrite implements [End]. It resets a connection that cannot half-close, which makes [Group.Splice]
// end both directions.
func (e *Socket) CloseWrite() error {
	if e.frozen.Load() != nil { // The next process finds the end of file again, behind the bytes that it has to send.
		return nil
	}
	if c, ok := e.Conn.(interface{ CloseWrite() error }); ok {
		err := c.CloseWrite()
		if err == nil {
			e.isWriteClosed.Store(true)
			e.setLinger(lingerClose) // The bytes before the FIN now outlast the process.
		}
		return err
	}
	e.Reset()
	return net.ErrClosed
}

// endOfFile returns the error for a read of the socket that has found an end of file. The kernel reports a reset only
// once, so after a Send has taken it, the read cannot tell it from a FIN.
func (e *Socket) endOfFile() error {
	if e.isSending.Load() && e.isDisconnected() {
		return system.ECONNRESET
	}
	return io.EOF
}

// Reset implements [End].
func (e *Socket) Reset() { e.close(lingerReset) }

// Close implements [End].
func (e *Socket) Close() { e.close(lingerClose) }

func (e *Socket) close(linger int) {
	e.closing.Do(func() {
		e.setLinger(linger)
		e.Conn.Close()
		close(e.closed)
	})
}

// These arguments of [net.TCPConn.SetLinger] decide what the kernel sends when a socket is closed.
const (
	lingerReset = 0
	lingerClose = -1
)

func (e *Socket) setLinger(linger int) {
	if c, ok := e.Conn.(interface{ SetLinger(int) error }); ok {
		_ = c.SetLinger(linger) // It fails only if the connection is closed.
	}
}
