package memnet

import (
	"context"
	"net"
	"sync"
	"time"

	"sheaf/internal/base/netapi"
	"sheaf/internal/base/system"
)

// maxBacklog bounds the connections that a listener has not accepted. Further dials wait.
const maxBacklog = 4096

// A Listener behaves like a [net.TCPListener].
type Listener struct {
	addr   net.Addr
	unbind func() // unbind needs the lock.

	monitor  // Its lock is the network's mutex.
	backlog  []*Conn
	deadline time.Time
}

func newListener(addr net.Addr, mu *sync.Mutex, unbind func()) *Listener {
	return &Listener{
		addr:    addr,
		unbind:  unbind,
		changed: sync.NewCond(mu),
	}
}

// connect queues a new connection, and returns the client's end.
func (l *Listener) connect(ctx context.Context, from, to net.Addr) (net.Conn, error) {
	defer context.AfterFunc(ctx, l.wake)()
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	err := l.wait(new(time.Time), func() bool { return len(l.backlog) < maxBacklog || ctx.Err() != nil })
	switch {
	case ctx.Err() != nil:
		return nil, opError("dial", to, ctx.Err())
	case err != nil:
		return nil, opError("dial", to, system.ECONNREFUSED)
	}
	client, server := newConnPair(from, to)
	l.backlog = append(l.backlog, server)
	l.changed.Broadcast()
	return client, nil
}

// AcceptTCP returns the next [*Conn].
func (l *Listener) AcceptTCP() (netapi.TCPConn, error) {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	if err := l.wait(&l.deadline, func() bool { return len(l.backlog) > 0 }); err != nil {
		return nil, opError("accept", l.addr, err)
	}
	c := l.backlog[0]
	l.backlog[0] = nil
	l.backlog = l.backlog[1:]
	l.changed.Broadcast()
	return c, nil
}

// Close frees the address, and resets the connections that were not accepted.
func (l *Listener) Close() error {
	return l.update(func() {
		l.closed = true
		l.unbind()
		for _, c := range l.backlog {
			c.SetLinger(0)
			c.Close()
		}
		l.backlog = nil
	})
}

func (l *Listener) Accept() (net.Conn, error)     { return l.AcceptTCP() }
func (l *Listener) Addr() net.Addr                { return l.addr }
func (l *Listener) SetDeadline(t time.Time) error { return l.update(func() { l.deadline = t }) }
