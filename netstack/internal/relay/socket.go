package relay

import (
	"io"
	"net"
	"sync"
	"syscall"

	"sheaf/netstack/internal/budget"
)

// A Socket is the [End] for a net.Conn. It waits without a buffer if the connection is a Unix
// file descriptor, or has a WaitRead method that blocks until Read would return.
type Socket struct {
	Conn net.Conn

	raw     syscall.RawConn       // raw is nil if the descriptor cannot be polled.
	poll    func(fd uintptr) bool // poll is stored so that Receive does not allocate a closure.
	closing sync.Once

	// These fields are the argument and the results of poll.
	memory *budget.Budget
	got    *budget.Chunk
	n      int
	err    error
}

// Receive implements [End].
func (e *Socket) Receive(memory *budget.Budget) (*budget.Chunk, int, error) {
	if e.raw == nil {
		if w, ok := e.Conn.(interface{ WaitRead() }); ok {
			w.WaitRead()
		}
		c := memory.Chunk()
		n, err := e.Conn.Read(c.Bytes)
		if n == 0 && err != nil {
			memory.Put(c)
			return nil, 0, err
		}
		return c, n, nil // The next Read repeats any error.
	}
	e.memory = memory
	if err := e.raw.Read(e.poll); err != nil {
		return nil, 0, err
	}
	c := e.got
	e.got = nil
	switch {
	case e.err == nil && e.n > 0:
		return c, e.n, nil
	case e.err == nil:
		e.err = io.EOF
	}
	memory.Put(c)
	return nil, 0, e.err
}

// Send implements [End].
func (e *Socket) Send(b []byte) error {
	_, err := e.Conn.Write(b)
	return err
}

// CloseWrite implements [End]. It fails if the connection cannot half-close, which makes [Splice]
// end both directions.
func (e *Socket) CloseWrite() error {
	if c, ok := e.Conn.(interface{ CloseWrite() error }); ok {
		return c.CloseWrite()
	}
	return net.ErrClosed
}

// Reset implements [End].
func (e *Socket) Reset() {
	e.closing.Do(func() {
		if c, ok := e.Conn.(interface{ SetLinger(int) error }); ok {
			c.SetLinger(0) // Close now sends a reset.
		}
		e.Conn.Close()
	})
}

// Close implements [End].
func (e *Socket) Close() { e.closing.Do(func() { e.Conn.Close() }) }
