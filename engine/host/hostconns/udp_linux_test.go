package hostconns

import (
	"net"
	"net/netip"
	"testing"
)

func TestUDPSockets(t *testing.T) {
	if err := connectedUDP(func(Conn) {}); err != nil {
		t.Skipf("the kernel has no udp_diag: %v", err)
	}
	remote := netip.MustParseAddrPort("127.0.0.1:5683")
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(remote))
	if err != nil {
		t.Fatal(err)
	}
	local := c.LocalAddr().(*net.UDPAddr).AddrPort()
	var sockets UDPSockets
	if !sockets.IsConnected(0, local, remote) || sockets.IsConnected(0, local, netip.AddrPortFrom(remote.Addr(), 5684)) {
		t.Error("the socket is not connected to exactly its server")
	}
	c.Close()
	if !sockets.IsConnected(udpInterval-1, local, remote) || sockets.IsConnected(udpInterval, local, remote) {
		t.Error("the list is not read again after exactly its interval")
	}
}

func TestUDPSocketsAreBounded(t *testing.T) {
	local := func(n uint16) netip.AddrPort { return netip.AddrPortFrom(client.Addr(), n) }
	sockets := UDPSockets{connected: map[Conn]bool{}, validUntil: udpInterval}
	for n := range uint16(maxUDPSockets + 1) {
		sockets.add(Conn{Client: local(n + 1), Server: server})
	}
	if !sockets.IsConnected(0, local(1), server) || !sockets.IsConnected(0, local(maxUDPSockets), server) {
		t.Error("a socket within the bound counts as unconnected")
	}
	if sockets.IsConnected(0, local(maxUDPSockets+1), server) {
		t.Error("the socket past the bound is listed")
	}
}
