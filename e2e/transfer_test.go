//go:build linux

package e2e

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
)

// On a fast link, the gateways carry a transfer's super-segments whole. The transfer arrives intact in both directions
// and with both IP versions, and the two gateways count the same packets.
func TestTransfersArriveIntact(t *testing.T) {
	lab.ParallelUnlimited(t)
	slim := lab.SlimSheaf(t) // A first build would take the CPUs from the parallel tests.
	for _, c := range []struct {
		name   string
		o      lab.TunnelOptions
		change func(l *lab.Lab, hub *lab.Gateway)
	}{
		{name: "QUIC"},
		{name: "TLS", o: lab.TunnelOptions{Top: "carrier = ['tls']\n"}},
		{name: "slim", o: lab.TunnelOptions{Program: slim}},
		{name: "a hub without offloads", change: func(_ *lab.Lab, hub *lab.Gateway) {
			hub.ReplaceInConfig("offload = true", "offload = false")
		}},
		{name: "map", change: func(l *lab.Lab, hub *lab.Gateway) {
			site := l.Clients()
			seen4 := netip.PrefixFrom(netip.MustParseAddr("10.77.0.0"), site.Net4.Bits())
			seen6 := netip.PrefixFrom(netip.MustParseAddr("fd00:77::"), site.Net6.Bits())
			hub.ReplaceInConfig(fmt.Sprintf("allowed = [%q, %q", site.Net4, site.Net6),
				fmt.Sprintf("map = { %q = %q, %q = %q }\nallowed = [%q, %q", site.Net4, seen4, site.Net6, seen6, seen4, seen6))
		}},
		{name: "a smaller MTU behind the hub", change: func(l *lab.Lab, _ *lab.Gateway) {
			// The hosts do not know it, so only the router's ICMP errors can tell them.
			for _, prefix := range []netip.Prefix{l.Broker().Net4, l.Broker().Net6} {
				for _, half := range lab.Halves(prefix) {
					l.Broker().Router.IP(fmt.Sprintf("route add %v dev lan0 mtu lock 1280", half))
				}
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			lab.Parallel(t)
			l := lab.New(t, 2)
			l.EnableOffloads()
			c.o.Offload = true
			gateways := l.Configure(c.o)
			if c.change != nil {
				c.change(l, gateways[1])
			}
			l.StartAll(gateways...)

			a, b := l.Clients(), l.Broker()
			transferBothWays(l, a.Host4, b.Host4)
			transferBothWays(l, a.Host6, b.Host6)
			wantSameCounts(t, gateways[0], gateways[1])
			wantSameCounts(t, gateways[1], gateways[0])
		})
	}
}

// transferBothWays sends random bytes from a client to a server, and then others back.
func transferBothWays(l *lab.Lab, client, server netip.Addr) {
	l.T.Helper()
	at := netip.AddrPortFrom(server, 7000)
	listener := l.Broker().LAN.Listen(at)
	near, err := l.Clients().LAN.Dial(client)(l.T.Context(), "tcp", at.String())
	l.OrFatal(err)
	defer near.Close()
	far, err := listener.Accept()
	l.OrFatal(err)
	defer far.Close()

	for _, ends := range [][2]net.Conn{{near, far}, {far, near}} {
		if err := sendRandomBytes(ends[0], ends[1], 20<<20); err != nil {
			l.T.Fatalf("transfer from %v: %v", ends[0].LocalAddr(), err)
		}
	}
}

// sendRandomBytes writes size bytes to one end of a connection, and checks what the other end reads.
func sendRandomBytes(from, to net.Conn, size int64) error {
	random := rand.NewChaCha8(sha256.Sum256([]byte(from.LocalAddr().String())))
	data := make([]byte, size)
	_, _ = random.Read(data)

	written := make(chan error, 1)
	go func() {
		_, err := from.Write(data)
		written <- err
	}()

	got := sha256.New()
	_ = to.SetReadDeadline(time.Now().Add(2 * lab.HangGuard))
	if n, err := io.CopyN(got, to, size); err != nil {
		return fmt.Errorf("after %d of %d bytes: %w", n, size, err)
	}
	if [sha256.Size]byte(got.Sum(nil)) != sha256.Sum256(data) {
		return errors.New("other bytes have arrived than were sent")
	}
	return <-written
}

func wantSameCounts(t *testing.T, from, to *lab.Gateway) {
	t.Helper()
	lab.Eventually(t, lab.HangGuard, func() string {
		sent, received := from.MustStatus().Peers[0].Sent, to.MustStatus().Peers[0].Received
		return lab.MissingUnless(sent.Packets == received.Packets,
			fmt.Sprintf("%s has sent %d packets, and %s has received %d", from.Name, sent.Packets, to.Name, received.Packets))
	})

	// A super-segment waits once for its frame. Whether the lane is fast enough for any depends on the machine.
	for _, lane := range from.MustStatus().Peers[0].Lanes {
		t.Logf("%s: the %s lane has sent %d packets as %d", from.Name, lane.Class, lane.Packets, lane.Waits)
	}
}
