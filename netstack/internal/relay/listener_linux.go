package relay

import (
	"context"
	"net"

	"golang.org/x/sys/unix"
)

// backlog is how many connections the host completes ahead of accept; the kernel
// takes net.core.somaxconn where that is less.
const backlog = 4096

// stopListening has the host refuse whoever comes.
func (l *Listener) stopListening() {
	if tcp, ok := l.listener.(*net.TCPListener); ok {
		_ = onSocket(tcp, func(fd int) error { return unix.Shutdown(fd, unix.SHUT_RD) })
		return
	}
	l.listener.Close()
}

// startListening returns a listener that listens again after stopListening.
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
