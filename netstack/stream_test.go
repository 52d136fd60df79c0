//go:build !slim

package netstack

import (
	"errors"
	"net/netip"
	"testing"

	"sheaf/internal/base/system"
	"sheaf/netstack/internal/nettest"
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
