package relay

import (
	"net"
	"syscall"
)

// NewSocket returns the end for c, which it owns from now on. The end holds a buffer while it waits, because I/O
// completion ports require one. TCP urgent data stays in the stream (RFC 6093).
func NewSocket(c net.Conn) *Socket {
	if s, ok := c.(syscall.Conn); ok {
		if raw, err := s.SyscallConn(); err == nil {
			const oobInline = 0x100 // This is SO_OOBINLINE in winsock2.h.
			_ = raw.Control(func(fd uintptr) {
				_ = syscall.SetsockoptInt(syscall.Handle(fd), syscall.SOL_SOCKET, oobInline, 1)
			})
		}
	}
	e := &Socket{Conn: c, closed: make(chan struct{})}
	e.setLinger(lingerReset)
	return e
}

// isDisconnected reports false, because Windows reports a reset to every read.
func (e *Socket) isDisconnected() bool { return false }
