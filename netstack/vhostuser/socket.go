//go:build linux

package vhostuser

import (
	"fmt"
	"io"
	"net"

	"golang.org/x/sys/unix"
)

// A message is a request from the front end. It is valid until the next call of receive.
type message struct {
	header
	payload []byte
	fds     []int // attached file descriptors, which the message owns until they are taken
}

// take passes ownership of the message's file descriptor to the caller. It fails unless there is exactly one.
func (m *message) take() (int, error) {
	if len(m.fds) != 1 {
		return -1, fmt.Errorf("%d file descriptors, not 1", len(m.fds))
	}
	fd := m.fds[0]
	m.fds = nil
	return fd, nil
}

// close closes the file descriptors that have not been taken.
func (m *message) close() {
	for _, fd := range m.fds {
		unix.Close(fd)
	}
	m.fds = nil
}

// A socket is the connection to a front end. Only one goroutine at a time may call receive, and one reply.
type socket struct {
	conn *net.UnixConn
	buf  [maxPayload]byte
	oob  []byte // sized for exactly maxFDs file descriptors
	out  []byte
}

func newSocket(conn *net.UnixConn) *socket {
	return &socket{conn: conn, oob: make([]byte, unix.CmsgSpace(maxFDs*4))}
}

// receive waits for the next message. It accepts file descriptors only with the first byte of the header. The
// kernel closes any that arrive later, because those reads have no control buffer. receive returns io.EOF if the
// front end disconnects between messages, and a *violation for an invalid message.
func (s *socket) receive() (m message, err error) {
	defer func() {
		if err != nil {
			m.close()
		}
	}()
	head := s.buf[:headerLen]
	n, oobn, flags, _, err := s.conn.ReadMsgUnix(head, s.oob)
	if err != nil {
		return m, err
	}
	if m.fds, err = parseFDs(s.oob[:oobn]); err != nil {
		return m, &violation{err}
	}
	switch {
	case n == 0:
		return m, io.EOF
	case flags&unix.MSG_CTRUNC != 0:
		return m, violate("more than %d file descriptors in a message, or more than this process may open", maxFDs)
	}
	if _, err := io.ReadFull(s.conn, head[n:]); err != nil {
		return m, fmt.Errorf("reading the rest of a header: %w", err)
	}
	if m.header, err = parseHeader(head); err != nil {
		return m, &violation{err}
	}
	m.payload = s.buf[:m.size]
	if _, err := io.ReadFull(s.conn, m.payload); err != nil {
		return m, fmt.Errorf("%v: reading its payload: %w", m.request, err)
	}
	return m, nil
}

// parseFDs returns the file descriptors in control messages. On error it still returns those found so far, so that
// they can be closed.
func parseFDs(oob []byte) (fds []int, err error) {
	all, err := unix.ParseSocketControlMessage(oob)
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		if c.Header.Level != unix.SOL_SOCKET || c.Header.Type != unix.SCM_RIGHTS {
			continue
		}
		rights, err := unix.ParseUnixRights(&c)
		if err != nil {
			return fds, err
		}
		fds = append(fds, rights...)
	}
	return fds, nil
}

func (s *socket) reply(r request, payload []byte) error {
	s.out = appendReply(s.out[:0], r, payload)
	_, err := s.conn.Write(s.out)
	return err
}

// A violation is a protocol error by the front end. It ends the connection.
type violation struct{ err error }

func (v *violation) Error() string { return v.err.Error() }
func (v *violation) Unwrap() error { return v.err }

func violate(format string, args ...any) error {
	return &violation{fmt.Errorf(format, args...)}
}

// A refusal is the rejection of a valid request. The connection continues.
type refusal struct{ err error }

func (r *refusal) Error() string { return r.err.Error() }
