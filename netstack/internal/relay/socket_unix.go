//go:build unix

package relay

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// NewSocket returns the end for c, which it owns from now on.
func NewSocket(c net.Conn) *Socket {
	e := &Socket{Conn: c}
	if c, ok := c.(syscall.Conn); ok {
		e.raw, _ = c.SyscallConn()
	}
	if e.raw != nil {
		_ = e.raw.Control(readUrgentInLine)
	}
	e.poll = e.tryRead
	return e
}

// readUrgentInLine keeps a byte that was sent as urgent (RFC 9293 section 3.8.5)
// among the others, where the kernel would set the last one apart and drop those
// before it. The urgency is not carried on, as RFC 6093 allows for.
func readUrgentInLine(fd uintptr) {
	_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_OOBINLINE, 1)
}

// tryRead reports whether there is something, or never will be.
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
