//go:build linux

package dial

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// deferPort lets the kernel choose a bound socket's port when it connects. The socket can then share the port with the
// connections to other servers, and with one in TIME-WAIT.
func deferPort(socket syscall.RawConn) {
	_ = socket.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1) // The option is optional.
	})
}
