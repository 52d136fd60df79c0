package relay

import (
	"net"
	"syscall"
)

// NewSocket returns an end that waits with a buffer, as completion ports have it. Urgent
// bytes stay among the others (RFC 6093).
func NewSocket(c net.Conn) *Socket {
	if s, ok := c.(syscall.Conn); ok {
		if raw, err := s.SyscallConn(); err == nil {
			const oobInline = 0x100 // SO_OOBINLINE of winsock2.h
			_ = raw.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(syscall.Handle(fd), syscall.SOL_SOCKET, oobInline, 1) })
		}
	}
	return &Socket{Conn: c}
}
