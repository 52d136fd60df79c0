package netstack

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"testing"

	"sheaf/netstack/certtest"
	"sheaf/netstack/internal/nettest"
	"sheaf/netstack/system"
)

// A stack accepts connections to an address that it does not own, from an address that the other
// stack does not own. One source port can reach two servers.
func TestListenAndDialWithAnyAddress(t *testing.T) {
	clients, brokers := backToBack(t, StackConfig{})
	source := netip.MustParseAddrPort("192.0.2.7:40000")
	_, err := brokers.Listen(ListenConfig{Prefixes: nettest.Prefixes("0.0.0.0/0"), Serve: func(r Request) {
		client, server := r.Addrs()
		if server.Port() == 1 {
			r.Refuse(system.ECONNREFUSED)
		} else if s, err := r.Accept(); err == nil {
			s.Send([]byte(client.String() + " " + server.String()))
			s.Close()
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	for _, to := range []string{"198.51.100.1:1883", "198.51.100.2:1883"} {
		server := netip.MustParseAddrPort(to)
		s, err := clients.Dial(t.Context(), source, server)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		b := make([]byte, 100)
		n, err := s.TryRead(b)
		for err == ErrWouldBlock && s.WaitRead() == nil {
			n, err = s.TryRead(b)
		}
		if got := string(b[:n]); got != source.String()+" "+to || !clients.HasConnection(source, server) {
			t.Errorf("read %q, %v", got, err)
		}
	}
	if _, err := clients.Dial(t.Context(), source, netip.MustParseAddrPort("198.51.100.1:1")); !errors.Is(err, system.ECONNREFUSED) {
		t.Errorf("a refused request gave %v", err)
	}
	before := clients.Stats().Stray
	clients.Input([][]byte{nettest.Segment{Src: nettest.Client4, Dst: source.Addr()}.Bytes()})
	if clients.Stats().Stray != before+1 {
		t.Error("the stack took a segment of a connection that it did not dial")
	}
}

// A streamRequest wraps a request of another stack, and changes its server address.
type streamRequest struct {
	Request
	server netip.AddrPort
}

func (r streamRequest) Addrs() (client, server netip.AddrPort) {
	client, _ = r.Request.Addrs()
	return client, r.server
}

// A Forwarder and a Terminator work with streams that are not their own stack's.
func TestForwardAndServeOverOtherStreams(t *testing.T) {
	near, far := backToBack(t, StackConfig{})
	site := newTestStack(t, StackConfig{Addresses: nettest.Prefixes("10.98.0.1/32")})
	hub := newTestStack(t, StackConfig{})
	ca, server := certtest.NewCA(t, "an authority"), netip.AddrPortFrom(nettest.Server4, 8883)
	secure := &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, certtest.Leaf{Hosts: []string{"broker.test"}})}}
	_, err := hub.Terminate(TerminateConfig{
		Prefixes: nettest.Prefixes("10.2.0.0/24"),
		TLS:      map[netip.AddrPort]*TLSFront{server: NewTLSFront(TLSFrontConfig{Config: func() *tls.Config { return secure }, To: serve(t, func(c *net.TCPConn) { io.Copy(c, c) })})},
	})
	if err != nil {
		t.Fatal(err)
	}
	_, err = far.Listen(ListenConfig{Prefixes: nettest.Prefixes("192.0.2.0/24"), Serve: func(r Request) {
		if hub.Serve(r) || !hub.Serve(streamRequest{r, server}) {
			t.Error("Serve did not select the Terminator by the server's address")
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	f, changed := forward(t, site, ForwardConfig{From: "tcp:127.0.0.1:0", To: server, Dial: func(ctx context.Context, source, _ netip.AddrPort) (Stream, error) {
		return near.Dial(ctx, source, netip.MustParseAddrPort("192.0.2.1:1"))
	}})
	next(t, changed, nil)
	echoOnce(t, tls.Client(dial(t, f.Addr().String()), &tls.Config{ServerName: "broker.test", RootCAs: ca.Pool()}), "hello")
	if queued := site.ip.Stats().Queued + hub.ip.Stats().Queued; queued != 0 {
		t.Errorf("the gateways' own stacks sent %d packets", queued)
	}
}
