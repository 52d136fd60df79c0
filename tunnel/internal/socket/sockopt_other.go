//go:build !linux

package socket

import (
	"context"
	"errors"
	"net"

	"sheaf/internal/base/system"
)

// limitUnsent does nothing: the kernel's send buffer is what bounds unsent bytes.
func limitUnsent(*net.TCPConn, int) {}

// dialHost connects without limiting the segment size.
func dialHost(ctx context.Context, address string, _ int) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// segmentSize is 0: a write is one packet.
func segmentSize([]byte) int { return 0 }

// pathMTU returns 0, which means unknown.
func pathMTU(net.Addr) int { return 0 }

// Info reports that there are no statistics.
func (*hostTCP) Info() (TCPInfo, bool) { return TCPInfo{}, false }

// withoutTrafficClass leaves ECN marks in place, which costs 4 to 6 bytes per packet.
func withoutTrafficClass(oob []byte) []byte { return oob }

// isRouteError reports whether a write failed because the host has no route at present.
func isRouteError(err error) bool {
	return errors.Is(err, system.ENETUNREACH) ||
		errors.Is(err, system.EHOSTUNREACH) ||
		errors.Is(err, system.EADDRNOTAVAIL)
}
