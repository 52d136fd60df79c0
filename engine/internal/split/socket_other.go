//go:build !linux

package split

import (
	"errors"
	"net"
	"net/netip"
)

func originalDestination(*net.TCPConn, bool) (netip.AddrPort, error) {
	return netip.AddrPort{}, errors.ErrUnsupported
}

// Unacknowledged implements hostConn. Only Linux reports the number.
func (s *socket) Unacknowledged() int { return 0 }
