//go:build linux && !slim

package vsock

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/mdlayher/vsock"
	"golang.org/x/sys/unix"

	"sheaf/netstack/vsock/vsockaddr"
)

// hostWait is the interval between attempts to listen while the kernel is not yet a vsock host. It becomes one
// when vhost_vsock is loaded for the first guest, which then still has to boot.
const hostWait = 2 * time.Second

// A kernel gives access to the host's AF_VSOCK. It uses function fields so that tests can run on a host without
// guests.
type kernel struct {
	listenAt func(port uint32) (net.Listener, error)
	dialTo   func(cid, port uint32) (net.Conn, error) // The kernel times out after 2 s.
	wait     time.Duration
}

var linuxKernel = kernel{
	// Bind to the host's CID, which works only on a vsock host. A gateway that runs inside a guest then does not
	// accept connections from its own host.
	listenAt: func(port uint32) (net.Listener, error) {
		l, err := vsock.ListenContextID(vsockaddr.HostCID, port, nil)
		if err != nil {
			return nil, err
		}
		return l, nil
	},
	dialTo: func(cid, port uint32) (net.Conn, error) {
		c, err := vsock.Dial(cid, port, nil)
		if err != nil {
			return nil, err
		}
		return c, nil
	},
	wait: hostWait,
}

// A kernelConn is a connection to a vhost-vsock guest.
type kernelConn struct {
	*vsock.Conn
	remote Addr
}

// RemoteAddr returns the guest's CID and port as an Addr.
func (c *kernelConn) RemoteAddr() net.Addr { return c.remote }

func withRemoteAddr(c net.Conn) net.Conn {
	k, ok := c.(*vsock.Conn)
	if !ok {
		return c
	}
	a, ok := k.RemoteAddr().(*vsock.Addr)
	if !ok {
		return c
	}
	return &kernelConn{Conn: k, remote: Addr{CID: a.ContextID, Port: a.Port}}
}

// A kernelListener passes connections from an AF_VSOCK socket to a listener.
type kernelListener struct {
	kernel kernel
	to     *listener
	done   chan struct{}

	mu     sync.Mutex
	socket net.Listener // nil until the kernel is a vsock host
}

// listen starts listening on AF_VSOCK, either now or as soon as the kernel becomes a vsock host. It returns nil
// and no error if the kernel has no vsock support.
func (k kernel) listen(to *listener) (*kernelListener, error) {
	socket, err := k.listenAt(to.port)
	switch {
	case errors.Is(err, unix.EAFNOSUPPORT):
		return nil, nil
	case err != nil && !errors.Is(err, unix.EADDRNOTAVAIL):
		if errors.Is(err, unix.EADDRINUSE) {
			err = errors.Join(ErrInUse, err)
		}
		return nil, err
	}
	l := &kernelListener{kernel: k, to: to, done: make(chan struct{}), socket: socket}
	go l.run()
	return l, nil
}

// run accepts connections until the listener is closed. It pauses after each failure to listen or accept.
func (l *kernelListener) run() {
	defer close(l.done)
	for {
		l.mu.Lock()
		socket := l.socket
		l.mu.Unlock()
		if socket != nil {
			l.accept(socket)
		}
		select {
		case <-l.to.done:
			return
		case <-time.After(l.kernel.wait):
		}
		if socket == nil {
			l.retry()
		}
	}
}

// accept passes on connections until Accept fails or the listener is closed.
func (l *kernelListener) accept(socket net.Listener) {
	for {
		c, err := socket.Accept()
		if err != nil {
			return
		}
		select {
		case l.to.outside <- withRemoteAddr(c):
		case <-l.to.done:
			c.Close()
			return
		}
	}
}

// retry tries to listen again, in case the kernel has become a vsock host.
func (l *kernelListener) retry() {
	socket, err := l.kernel.listenAt(l.to.port)
	if err != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.socket = socket
	select {
	case <-l.to.done: // close may have run before the socket was stored.
		socket.Close()
	default:
	}
}

// close closes the socket and waits for run to return. l.to must already be closed. l may be nil.
func (l *kernelListener) close() {
	if l == nil {
		return
	}
	l.mu.Lock()
	if l.socket != nil {
		l.socket.Close()
	}
	l.mu.Unlock()
	<-l.done
}

// dial connects to a vhost-vsock guest.
func (k kernel) dial(ctx context.Context, a Addr) (net.Conn, error) {
	type result struct {
		c   net.Conn
		err error
	}
	dialed := make(chan result)
	go func() {
		c, err := k.dialTo(a.CID, a.Port)
		select {
		case dialed <- result{c, err}:
		case <-ctx.Done():
			if err == nil {
				c.Close()
			}
		}
	}()
	select {
	case r := <-dialed:
		if r.err != nil {
			return nil, asTCPError(r.err)
		}
		return withRemoteAddr(r.c), nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// asTCPError adds the error that a TCP dial would return in the same situation as the AF_VSOCK error err.
func asTCPError(err error) error {
	switch {
	case errors.Is(err, unix.ECONNRESET): // Nothing listens on that port.
		return errors.Join(unix.ECONNREFUSED, err)
	case errors.Is(err, unix.ENODEV), errors.Is(err, unix.EAFNOSUPPORT), errors.Is(err, unix.EADDRNOTAVAIL):
		return errors.Join(unix.EHOSTUNREACH, err)
	}
	return err
}
