//go:build !slim

package netstack

import (
	"context"
	"net"

	"golang.org/x/sys/unix"
)

// backlog is how many connections the host completes ahead of accept; the kernel
// takes net.core.somaxconn where that is less.
const backlog = 4096

// pause has the host refuse whoever comes.
func (d *door) pause() {
	if l, ok := d.listener.(*net.TCPListener); ok {
		_ = onSocket(l, func(fd int) error { return unix.Shutdown(fd, unix.SHUT_RD) })
		return
	}
	d.listener.Close()
}

// resume returns a listener that listens again after pause.
func (d *door) resume(ctx context.Context) (net.Listener, error) {
	if l, ok := d.listener.(*net.TCPListener); ok {
		return l, onSocket(l, func(fd int) error { return unix.Listen(fd, backlog) })
	}
	return d.listen(ctx)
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
