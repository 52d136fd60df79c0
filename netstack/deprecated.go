package netstack

import (
	"context"
	"net"

	hostdial "sheaf/internal/base/dial"
	"sheaf/internal/base/natsinfo"
)

// A Port is a source and sink of IP packets, such as a [TUN] or a [Stack].
//
// Deprecated: Use sheaf/engine.Port.
type Port interface {
	Read(bufs [][]byte, sizes []int) (n int, err error)
	Write(packets [][]byte) error
	BatchSize() int
	Close() error
}

// A NATSConn wraps the connection beneath a TLS client, as an [Upstream] does. It hides the INFO
// line that a NATS server may send before the handshake. Its methods are Read and TLSOptional.
//
// Deprecated: Only sheaf itself needs this.
type NATSConn = natsinfo.Conn

// DialUpstream opens a TCP connection to HOST:PORT as an [Upstream] does. It tries the host's
// addresses in parallel, 250 ms apart.
//
// Deprecated: Use [net.Dialer].
func DialUpstream(ctx context.Context, address string) (net.Conn, error) {
	return hostdial.TCP(ctx, address)
}
