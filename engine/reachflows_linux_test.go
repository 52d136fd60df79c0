package engine

import (
	"encoding/binary"
	"net"
	"net/netip"
	"testing"

	"sheaf/engine/host/hostconns"
	"sheaf/engine/packet/packettest"
	"sheaf/netstack/tun"
	"sheaf/parsers/ip"
)

// A server on the gateway's host may connect a socket to each client, as DTLS servers do. That socket looks like a
// client's, whose replies need no reach.
func TestNarrowerReachEndsAFlowToAConnectedSocket(t *testing.T) {
	device := netip.MustParseAddrPort("127.0.0.1:40000")
	socket, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(device))
	must(t, err)
	defer socket.Close()
	server := socket.LocalAddr().(*net.UDPAddr).AddrPort()
	if !new(hostconns.UDPSockets).IsConnected(0, server, device) {
		t.Skip("the kernel has no udp_diag")
	}
	packet := packettest.UDP(device.Addr().String(), server.Addr().String())
	binary.BigEndian.PutUint16(packet[22:], server.Port())
	var h ip.Header
	must(t, h.Parse(packet))
	for _, deviceOpens := range []bool{false, true} {
		g, p := onHost(t, "gateway")
		g.path.inbound.local.tun = new(tun.Interface) // Only a gateway with a TUN interface looks at the host's sockets.
		isAllowed := func() bool { return g.path.inbound.destinationAllowed(0, p, &h, server.Addr()) }
		if deviceOpens && !isAllowed() {
			t.Fatal("the first datagram is refused")
		}
		must(t, p.Configure(&Config{}, &Peer{Reach: []string{}}))
		if got := isAllowed(); got == deviceOpens {
			t.Errorf("the device has opened the flow: %v; its datagram is allowed: %v", deviceOpens, got)
		}
	}
}
