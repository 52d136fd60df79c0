package udprelay

import (
	"net"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"
)

func TestReceiverOutlastsICMPAndNeedsNoBuffer(t *testing.T) {
	// A connected socket keeps its port, and the host refuses everyone else's datagrams to it.
	other, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	connected, err := net.DialUDP("udp", nil, other.LocalAddr().(*net.UDPAddr))
	if err != nil {
		t.Fatal(err)
	}
	defer connected.Close()
	c, err := net.Dial("udp", connected.LocalAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.Write([]byte("refused"))
	raw, _ := connected.SyscallConn()
	to := &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: c.LocalAddr().(*net.UDPAddr).Port}
	receive, cost := newReceiver(c)
	for _, length := range []int{1, 0, 65507} {
		raw.Control(func(fd uintptr) { unix.Sendto(int(fd), make([]byte, length), 0, to) })
		if got, err := receive(); len(got) != length || err != nil || cost != 0 {
			t.Fatalf("received %d of %d bytes and %v, at a cost of %d", len(got), length, err, cost)
		}
	}
}

// A socketFor is an unconnected socket with one server.
type socketFor struct {
	*net.UDPConn
	server netip.AddrPort
}

func (s socketFor) IsServer(from netip.AddrPort) bool { return from == s.server }

func TestUnconnectedSocketHearsOnlyItsServer(t *testing.T) {
	var sockets [3]*net.UDPConn
	for i := range sockets {
		c, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		sockets[i] = c
	}
	own, server, outsider := sockets[0], sockets[1], sockets[2]

	receive, cost := newReceiver(socketFor{own, server.LocalAddr().(*net.UDPAddr).AddrPort()})
	outsider.WriteTo([]byte("noise"), own.LocalAddr())
	server.WriteTo([]byte("answer"), own.LocalAddr())
	if got, err := receive(); string(got) != "answer" || err != nil || cost != 0 {
		t.Errorf("received %q and %v at a cost of %d, want the answer at no cost", got, err, cost)
	}
}
