package tunnel

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
)

// What keepalives cost and learn is tested in virtual time, in tools/simulate.

func TestShorterInterval(t *testing.T) {
	c := Config{KeepAlive: 40}
	for from, want := range map[time.Duration]time.Duration{320: 40, 80: 40, 60: 30, 20: 10, 15: 10, 10: 10} {
		if got := c.shorter(from); got != want {
			t.Errorf("after %d: %d, not %d", from, got, want)
		}
	}
}

// A peer whose QUIC has a short idle timeout, and does not see keepalives, is sent PINGs.
func TestPeerWithIdleTimeout(t *testing.T) {
	p := newPair(t, []Carrier{QUIC}, nil)
	conf := p.b.quicConfig()
	conf.MaxIdleTimeout = 5 * time.Second // the shortest that quic-go heeds
	ln, err := quic.ListenAddr("127.0.0.1:0", tlsConfig(p.b.roster.Load().cert, nil), conf)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	go func() {
		if conn, err := ln.Accept(t.Context()); err == nil {
			welcome, _ := conn.OpenUniStream()
			welcome.Write([]byte{laneVersion})
			welcome.Close()
		}
	}()
	k, err := p.toB.dialAddr(t.Context(), addrPortOf(ln.Addr()), func() {}, false)
	if err != nil {
		t.Fatal(err)
	}
	defer k.close(ReasonClosed)
	sleep(k.Context(), conf.MaxIdleTimeout+time.Second, nil)
	if k.Context().Err() != nil {
		t.Error("the connection has ended")
	}
}

// A movingHost has the source address that a test gives it.
type movingHost struct {
	hostNetwork
	source netip.Addr
}

func (h *movingHost) Source(net.Addr) netip.Addr { return h.source }

// Of the host's changes only those cost a packet that give the connection another address, or
// one again.
func TestNetworkChanged(t *testing.T) {
	first, second := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	host := &movingHost{source: first}
	p := newPair(t, []Carrier{QUIC}, func(a, _ *Config) { a.Network = host })
	k, err := p.toB.dialAddr(t.Context(), addrPortOf(p.b.Addr()), func() {}, false)
	if err == nil {
		err = p.toB.adopt(k, nil) // without its keeper, which would take the nudges
	}
	if err != nil {
		t.Fatal(err)
	}
	for i, c := range []struct {
		source netip.Addr
		nudges int
	}{{first, 0}, {second, 1}, {second, 0}, {netip.Addr{}, 0}, {second, 1}} {
		host.source = c.source
		p.a.NetworkChanged()
		if n := len(k.keeper.socket.nudged); n != c.nudges {
			t.Fatalf("change %d: %d nudges", i, n)
		} else if n > 0 {
			<-k.keeper.socket.nudged
		}
	}
}
