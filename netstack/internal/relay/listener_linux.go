package relay

import (
	"context"
	"net"

	"golang.org/x/sys/unix"
)

// backlog is how many connections may wait to be accepted. The kernel caps it at net.core.somaxconn.
const backlog = 4096

// stopListening makes the host refuse connections. A TCP socket stays bound to its port.
func (l *Listener) stopListening() {
	if tcp, ok := l.listener.(*net.TCPListener); ok {
		_ = onSocket(tcp, func(fd int) error { return unix.Shutdown(fd, unix.SHUT_RD) })
		return
	}
	l.listener.Close()
}

// startListening undoes stopListening, and returns the listener to use from now on.
func (l *Listener) startListening(ctx context.Context) (net.Listener, error) {
	if tcp, ok := l.listener.(*net.TCPListener); ok {
		return tcp, onSocket(tcp, func(fd int) error { return unix.Listen(fd, backlog) })
	}
	return l.listen(ctx)
}

// onSocket calls f with the descriptor of l.
func onSocket(l *net.TCPListener, f func(fd int) error) error {
	raw, err := l.SyscallConn()
	if err != nil {
		return err
	}
	var inner error
	if err := raw.Control(func(fd uintptr) { inner = f(int(fd)) }); err != nil {
		return err
	}
	return inner
}
