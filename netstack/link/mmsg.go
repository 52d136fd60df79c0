//go:build linux

package link

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// An mmsghdr is struct mmsghdr of recvmmsg(2) and sendmmsg(2), which golang.org/x/sys
// does not have.
type mmsghdr struct {
	msg unix.Msghdr
	n   uint32 // bytes received or sent
}

// messages holds a batch of datagrams for one recvmmsg or sendmmsg call. Its slices are reused, so that calls do
// not allocate.
type messages struct {
	headers []mmsghdr
	vectors []unix.Iovec
	names   []unix.RawSockaddrUnix // the source addresses of received datagrams
	count   int                    // the number of headers in use
	flags   int
	call    uintptr // SYS_RECVMMSG or SYS_SENDMMSG
	done    int     // how many datagrams the last call transferred
	err     error   // the error of the last call, never EAGAIN
	try     func(fd uintptr) bool
}

func newMessages(call uintptr, n int) *messages {
	m := &messages{
		headers: make([]mmsghdr, n),
		vectors: make([]unix.Iovec, n),
		names:   make([]unix.RawSockaddrUnix, n),
		flags:   unix.MSG_DONTWAIT,
		call:    call,
	}
	m.try = m.once // Creating the method value for each call would allocate.
	return m
}

// add appends a datagram to send, or a buffer to receive into.
func (m *messages) add(b []byte) {
	i := m.count
	m.count++
	m.vectors[i].Base = unsafe.SliceData(b)
	m.vectors[i].SetLen(len(b))
	h := &m.headers[i].msg
	*h = unix.Msghdr{Iov: &m.vectors[i]}
	h.SetIovlen(1)
	if m.call == unix.SYS_RECVMMSG {
		h.Name = (*byte)(unsafe.Pointer(&m.names[i]))
		h.Namelen = uint32(unsafe.Sizeof(m.names[i]))
	}
}

// clear empties the batch and drops its references to the borrowed buffers.
func (m *messages) clear() {
	clear(m.vectors[:m.count])
	m.count = 0
	m.done = 0
	m.err = nil
}

// transfer receives or sends the batch, and blocks until at least one datagram is transferred or an error occurs.
// wait is the Read or Write method of the socket's RawConn.
func (m *messages) transfer(wait func(func(fd uintptr) bool) error) (done int, err error) {
	m.done = 0
	m.err = nil
	if err := wait(m.try); err != nil {
		return 0, err
	}
	return m.done, m.err
}

// once makes the system call without blocking. It returns false if the socket is not ready.
func (m *messages) once(fd uintptr) bool {
	for {
		n, _, errno := unix.Syscall6(m.call, fd, uintptr(unsafe.Pointer(&m.headers[0])),
			uintptr(m.count), uintptr(m.flags), 0, 0)
		switch errno {
		case 0:
			m.done = int(n)
			return true
		case unix.EINTR:
		case unix.EAGAIN:
			return false
		default:
			m.err = errno
			return true
		}
	}
}

// size returns the length of received datagram i, and whether it arrived without truncation.
func (m *messages) size(i int) (n int, whole bool) {
	h := &m.headers[i]
	return int(h.n), h.msg.Flags&unix.MSG_TRUNC == 0
}

// name returns the path of the socket that sent datagram i. The result is valid until the next receive. It is
// empty if the sender is unbound or has an abstract name.
func (m *messages) name(i int) []byte {
	const head = unsafe.Offsetof(unix.RawSockaddrUnix{}.Path)
	length := int(m.headers[i].msg.Namelen) - int(head)
	if length <= 0 {
		return nil
	}
	path := unsafe.Slice((*byte)(unsafe.Pointer(&m.names[i].Path)), min(length, len(m.names[i].Path)))
	for j, c := range path {
		if c == 0 { // A zero byte ends a path, or starts an abstract name.
			return path[:j]
		}
	}
	return path
}
