package localnet

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"sheaf/internal/testbed/memnet"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestUDPSocketHearsOnlyItsServer(t *testing.T) {
	t.Run("host", func(t *testing.T) { testUDP(t, Network{}, net.ListenPacket) })
	t.Run("injected", func(t *testing.T) {
		memory := memnet.New()
		testUDP(t, On(memory), memory.ListenPacket)
	})
}

func testUDP(t *testing.T, n Network, listen func(network, address string) (net.PacketConn, error)) {
	server, err := listen("udp", "127.0.0.1:0")
	must(t, err)
	defer server.Close()
	c, err := n.DialUDP(t.Context(), netip.AddrPort{}, netip.MustParseAddrPort(server.LocalAddr().String()))
	must(t, err)
	defer c.Close()
	exchange(t, listen, server, c)
}

// exchange checks that a client gets its server's answer, and not the datagram of an outsider. It returns the
// address at which the server sees the client.
func exchange(t *testing.T, listen func(network, address string) (net.PacketConn, error), server net.PacketConn, c net.Conn) net.Addr {
	t.Helper()
	loopback, _, _ := net.SplitHostPort(c.RemoteAddr().String())
	outsider, err := listen("udp", net.JoinHostPort(loopback, "0"))
	must(t, err)
	defer outsider.Close()
	hangGuard := time.Now().Add(2 * time.Minute)
	must(t, server.SetDeadline(hangGuard))
	must(t, c.SetDeadline(hangGuard))

	_, err = c.Write([]byte("request"))
	must(t, err)
	b := make([]byte, 16)
	_, client, err := server.ReadFrom(b)
	must(t, err)
	_, err = outsider.WriteTo([]byte("noise"), client)
	must(t, err)
	_, err = server.WriteTo([]byte("answer"), client)
	must(t, err)
	if size, err := c.Read(b); string(b[:size]) != "answer" {
		t.Errorf("got %q, %v", b[:size], err)
	}
	return client
}
