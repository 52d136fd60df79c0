// Package hostconns lists the TCP connections that the host's kernel knows: those of its own sockets, and
// those that it forwards, if it tracks them. It keeps none of them in memory. It also tells when the host last tried
// to forward a packet to a server, and which UDP sockets are connected.
//
// Limitations: it works only on Linux. The kernel tracks connections only while a firewall rule needs
// that, as one for NAT does.
package hostconns

import (
	"errors"
	"net/netip"
	"time"
)

// A Conn is a TCP connection that has completed its handshake.
type Conn struct {
	// Client and Server are the addresses that the client uses. IPv4 addresses are not mapped.
	Client, Server netip.AddrPort
	// Target is the address that answers. It differs from Server if a NAT rule redirects the connection.
	Target netip.AddrPort
	// Translated is the client as the server sees it, if a NAT rule changes its address or port, and otherwise zero.
	Translated netip.AddrPort
	// Idle is the time since the last data of a socket, the last packet of a tracked connection, or the close.
	Idle time.Duration
	// Closed means that the connection has ended. The kernel remembers it for a minute or two.
	Closed bool
}

// ErrNotTracking means that the host's firewall does not track connections.
var ErrNotTracking = errors.New("the kernel tracks no connections")
