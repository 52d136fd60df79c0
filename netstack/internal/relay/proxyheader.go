package relay

import (
	"net"
	"net/netip"

	"github.com/pires/go-proxyproto"
)

// proxyVersion is the version of the PROXY protocol that sheaf sends. A header takes 28 bytes
// for IPv4 and 52 for IPv6. If the families differ, the IPv4 address is mapped to IPv6.
const proxyVersion = 2

// TCPProxyHeader returns the PROXY header for a TCP client.
func TCPProxyHeader(client, server netip.AddrPort) *proxyproto.Header {
	return proxyproto.HeaderProxyFromAddrs(proxyVersion,
		net.TCPAddrFromAddrPort(client), net.TCPAddrFromAddrPort(server))
}

// UDPProxyHeader returns the PROXY header for a UDP client.
func UDPProxyHeader(client, server netip.AddrPort) *proxyproto.Header {
	return proxyproto.HeaderProxyFromAddrs(proxyVersion,
		net.UDPAddrFromAddrPort(client), net.UDPAddrFromAddrPort(server))
}
