package udprelay

import (
	"errors"
	"net"

	"sheaf/internal/base/system"
)

const maxDatagram = 64 << 10

// A receiver waits for a server's next datagram, which is borrowed until the next call. It skips the errors that ICMP
// causes, because they must not end a session (RFC 4787 REQ-12).
type receiver func() ([]byte, error)

// newReceiver also returns the memory that the receiver holds while it waits.
func newReceiver(c net.Conn) (_ receiver, cost int64) {
	if r := newPollingReceiver(c); r != nil {
		return r, 0
	}
	buffer := make([]byte, maxDatagram)
	return func() ([]byte, error) {
		for {
			n, err := c.Read(buffer)
			if !isUnreachable(err) {
				return buffer[:n], err
			}
		}
	}, maxDatagram
}

func isUnreachable(err error) bool {
	return errors.Is(err, system.ECONNREFUSED) ||
		errors.Is(err, system.EHOSTUNREACH) ||
		errors.Is(err, system.ENETUNREACH)
}
