//go:build !slim

package tlsterm

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"sheaf/engine/packet/packettest"
	"sheaf/internal/testbed/certtest"
	"sheaf/netstack"
	"sheaf/netstack/tlsproxy"
	"sheaf/parsers/ip"
)

var tlsServer4, tlsServer6 = netip.MustParseAddrPort("10.2.0.10:8883"), netip.MustParseAddrPort("[fd00::10]:8883")

// newStack returns a Stack whose servers forward to a backend on loopback.
func newStack(t *testing.T, plain netip.AddrPort, certificate tls.Certificate) *Stack {
	t.Helper()
	f := tlsproxy.NewServer(tlsproxy.ServerConfig{
		To: plain, Config: func() *tls.Config { return &tls.Config{Certificates: []tls.Certificate{certificate}} },
	})
	a, err := NewStack(netstack.TerminateConfig{TLS: map[netip.AddrPort]*tlsproxy.Server{tlsServer4: f, tlsServer6: f}}, netstack.StackConfig{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.Close() })
	return a
}

// The stack takes TCP to a server and ICMP errors about the server's TCP. It leaves the rest in order.
func TestStackTakes(t *testing.T) {
	a := newStack(t, netip.MustParseAddrPort("127.0.0.1:1"), tls.Certificate{})
	client4, client6 := netip.MustParseAddrPort("10.1.0.7:40001"), netip.MustParseAddrPort("[fd00:1::7]:40001")
	port := func(a netip.AddrPort, p uint16) netip.AddrPort { return netip.AddrPortFrom(a.Addr(), p) }
	router4, router6 := netip.MustParseAddr("10.1.0.1"), netip.MustParseAddr("fd00:1::1")
	about := func(p []byte, from netip.Addr) []byte {
		return netstack.AppendUnreachable(nil, p, netstack.NoHost, from)
	}
	fragment := packettest.TCP(client4, tlsServer4)
	fragment[6] = 0x20
	udp := packettest.TCP(client4, tlsServer4)
	udp[9] = ip.UDP
	udpFrom := packettest.TCP(tlsServer4, client4)
	udpFrom[9] = ip.UDP
	var mixed, others [][]byte
	for _, tt := range []struct {
		name   string
		packet []byte
		taken  bool
	}{
		{"to the server", packettest.TCP(client4, tlsServer4), true},
		{"to the server, IPv6", packettest.TCP(client6, tlsServer6), true},
		{"to another port", packettest.TCP(client4, port(tlsServer4, 1883)), false},
		{"to another address", packettest.TCP(client4, netip.MustParseAddrPort("10.2.0.11:8883")), false},
		{"from the server", packettest.TCP(tlsServer4, client4), false},
		{"a fragment", fragment, false},
		{"UDP", udp, false},
		{"an error about the server's", about(packettest.TCP(tlsServer4, client4), router4), true},
		{"an error about the server's, IPv6", about(packettest.TCP(tlsServer6, client6), router6), true},
		{"an error about another port's", about(packettest.TCP(port(tlsServer4, 1883), client4), router4), false},
		{"an error about the client's", about(packettest.TCP(client4, tlsServer4), router4), false},
		{"an error about UDP", about(udpFrom, router4), false},
		{"nothing", nil, false},
		{"a header only", packettest.TCP(client4, tlsServer4)[:20], false},
	} {
		if got := a.Accepts(tt.packet); got != tt.taken {
			t.Errorf("%s: accepted: %v", tt.name, got)
		}
		mixed = append(mixed, tt.packet)
		if !tt.taken {
			others = append(others, tt.packet)
		}
	}
	if got := a.Divert(slices.Clone(mixed)); !slices.EqualFunc(got, others, slices.Equal) {
		t.Errorf("%d packets are left of %d, want %d", len(got), len(mixed), len(others))
	}
}

// A TLS client reaches an unencrypted backend through the stack, over IPv4 and IPv6.
func TestStackServes(t *testing.T) {
	ca := certtest.NewCA(t, "an authority")
	server := echoServer(t).(*net.TCPAddr).AddrPort()
	a := newStack(t, server, ca.Issue(t, certtest.Leaf{Hosts: []string{"broker.test"}}))
	clients, err := netstack.NewStack(netstack.StackConfig{Addresses: []netip.Prefix{netip.MustParsePrefix("10.1.0.7/24"), netip.MustParsePrefix("fd00:1::7/64")}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = clients.Close() })
	relay := func(from *netstack.Stack, to func([][]byte)) {
		bufs, sizes := make([][]byte, from.BatchSize()), make([]int, from.BatchSize())
		for i := range bufs {
			bufs[i] = make([]byte, netstack.MaxPacket)
		}
		for {
			n, err := from.Read(bufs, sizes)
			if err != nil {
				return
			}
			var packets [][]byte
			for i := range n {
				packets = append(packets, bufs[i][:sizes[i]])
			}
			to(packets)
		}
	}
	go relay(clients, func(p [][]byte) {
		if others := a.Divert(p); len(others) > 0 {
			t.Errorf("%d packets are not taken", len(others))
		}
	})
	go relay(a.Stack, clients.Input)
	for _, to := range []netip.AddrPort{tlsServer4, tlsServer6} {
		open := make(chan error, 10)
		f, err := clients.Forward(context.Background(), netstack.ForwardConfig{From: "tcp:127.0.0.1:0", To: to, Changed: func(err error) { open <- err }})
		if err != nil {
			t.Fatal(err)
		}
		if err := <-open; err != nil {
			t.Fatal(err)
		}
		raw, err := net.Dial("tcp", f.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer raw.Close()
		_ = raw.SetDeadline(time.Now().Add(10 * time.Second))
		c := tls.Client(raw, &tls.Config{ServerName: "broker.test", RootCAs: ca.Pool()})
		_, _ = io.WriteString(c, "hello")
		_ = c.CloseWrite()
		if got, err := io.ReadAll(c); err != nil || string(got) != "hello" {
			t.Errorf("the connection to %v delivers %q, %v, want hello", to, got, err)
		}
	}
}

func echoServer(t testing.TB) net.Addr {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				_, _ = io.Copy(c, c)
			}()
		}
	}()
	return l.Addr()
}
