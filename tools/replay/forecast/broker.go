package forecast

import (
	"cmp"
	"net"
	"net/netip"
	"strconv"

	"sheaf/internal/base/brokeraddr"
	"sheaf/netstack/tlsproxy"
)

// A Broker is a TCP server to which the clients of a capture connect.
type Broker struct {
	Address netip.AddrPort
	// Name is the valid host name that a client's TLS has asked for, or "".
	Name string
	// UsesTLS is set if a connection has had TLS records, and FitsMQTT if their sizes and
	// times are those of MQTT over TCP.
	UsesTLS, FitsMQTT bool
	// HasKeys is set if the session keys of all its connections with TLS are known.
	HasKeys bool
	// IsLocal is set if the broker is in the subnet of its clients.
	IsLocal bool
}

// Server returns the HOST:PORT that the clients dial.
func (b *Broker) Server() string {
	return net.JoinHostPort(cmp.Or(b.Name, b.Address.Addr().String()), strconv.Itoa(int(b.Address.Port())))
}

// serverName returns the name in a ClientHello, or "". The name becomes part of a command that the user
// pastes into a shell, so anything but a valid host name is dropped.
func serverName(data []byte) string {
	name := tlsproxy.ServerName(data)
	if name == "" {
		return ""
	}
	server, err := brokeraddr.Canonical(net.JoinHostPort(name, "1"))
	if err != nil {
		return ""
	}
	host, _, _ := net.SplitHostPort(server) // Canonical returns a valid HOST:PORT.
	return host
}
