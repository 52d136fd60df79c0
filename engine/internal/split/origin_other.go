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
