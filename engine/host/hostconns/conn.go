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

// A Handshake says how far a connection's TCP handshake has got.
type Handshake uint8

const (
	// Complete means that the connection has been established.
	Complete Handshake = iota
	// Unanswered means that the client has sent only SYNs. The kernel remembers such an attempt for two minutes.
	Unanswered
	// Answered means that the server's SYN-ACK has passed, and the client has not acknowledged it yet.
	Answered
)

// A Conn is a TCP connection, or an attempt to open one.
type Conn struct {
	// Client and Server are the addresses that the client uses. IPv4 addresses are not mapped.
	Client, Server netip.AddrPort
	// Target is the address that answers. It differs from Server if a NAT rule redirects the connection.
	Target netip.AddrPort
	// Translated is the client as the server sees it, if a NAT rule changes its address or port, and otherwise zero.
	Translated netip.AddrPort
	// Idle is the time since the last data of a socket, the last packet of a tracked connection, or the close.
	// For an attempt, it is roughly the time since its handshake last made progress.
	Idle time.Duration
	// Closed means that the connection has ended. The kernel remembers it for a minute or two.
	Closed    bool
	Handshake Handshake
}

// A Socket is a server's end of a connection.
type Socket struct {
	// Client and Server are the socket's remote and local address. IPv4 addresses are not mapped.
	Client, Server netip.AddrPort
	Stage          Stage
	// Idle is the time since the client's last data, or since the handshake. It is valid until the server closes.
	Idle time.Duration
}

// A Stage says how far a connection has come in which the client sends nothing.
type Stage uint8

// These are the stages. The kernel forgets whether a client has sent data once the server has closed its socket, but
// any later data removes that socket.
const (
	Used           Stage = iota // The client has sent data, or the kernel does not count it.
	Unused                      // The client has sent no data, and the server has not been the first to close.
	ClosedByServer              // The server has closed, and the client has not.
	ClosedByBoth                // The client has closed after the server.
)

// ErrNotTracking means that the host's firewall does not track connections.
var ErrNotTracking = errors.New("the kernel tracks no connections")
