//go:build !linux

package tunnel

import (
	"context"
	"net"
)

// limitUnsent does nothing: the kernel's send buffer is what bounds unsent bytes.
func limitUnsent(*net.TCPConn, int) {}

// dialHost makes a connection whose segments are as large as the devices at both ends take.
func dialHost(ctx context.Context, address string, _ int) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// segmentSize is 0: a write is one packet.
func segmentSize([]byte) int { return 0 }

// pathMTU is not known.
func pathMTU(net.Addr) int { return 0 }

// Info is not known.
func (hostTCP) Info() (TCPInfo, bool) { return TCPInfo{}, false }
