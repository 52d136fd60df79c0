//go:build unix

package relay

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// NewSocket returns the end for c, which it owns from now on.
func NewSocket(c net.Conn) *Socket {
	e := &Socket{Conn: c, closed: make(chan struct{})}
	e.setLinger(lingerReset)
	if c, ok := c.(syscall.Conn); ok {
		e.raw, _ = c.SyscallConn()
	}
	if e.raw != nil {
		_ = e.raw.Control(readUrgentInLine)
	}
	e.poll = e.tryRead
	return e
}

// readUrgentInLine keeps TCP urgent data in the stream (RFC 9293 section 3.8.5). By default the kernel takes the
// last urgent byte out of it, and drops earlier ones. The urgent pointer itself is not relayed, which RFC 6093
// permits.
func readUrgentInLine(fd uintptr) {
	_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_OOBINLINE, 1)
}

// tryRead reads into a new chunk. If the read would block, it returns the chunk and reports false.
func (e *Socket) tryRead(fd uintptr) bool {
	e.got = e.memory.Chunk()
	for {
		e.n, e.err = unix.Read(int(fd), e.got.Bytes)
		switch e.err {
		case unix.EINTR:
			continue
		case unix.EAGAIN:
			e.memory.Put(e.got)
			e.got = nil
			return false
		}
		return true
	}
}

// isDisconnected reports whether the kernel has ended the connection.
func (e *Socket) isDisconnected() bool {
	if e.raw == nil {
		_, ended := e.reportedBacklog()
		return ended
	}
	var err error
	_ = e.raw.Control(func(fd uintptr) { _, err = unix.Getpeername(int(fd)) }) // It fails only after a close.
	return err == unix.ENOTCONN
}
