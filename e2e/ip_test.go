//go:build linux

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
)

// The tunnel carries IPv4 and IPv6 over either IP version.
func TestIPVersions(t *testing.T) {
	lab.Parallel(t)
	for _, outside6 := range []bool{false, true} {
		t.Run(fmt.Sprintf("outside6=%v", outside6), func(t *testing.T) {
			l := lab.New(t, 2)
			gateways := l.Tunnel(lab.TunnelOptions{Offload: true, OverIPv6: outside6})
			a, b := l.Clients(), l.Broker()
			if remote := netip.MustParseAddrPort(gateways[0].MustStatus().Peers[0].Remote); remote.Addr().Is6() != outside6 {
				t.Errorf("the peer is at %v", remote)
			}
			for _, host := range []netip.Addr{b.Host4, b.Host6, b.Tunnel4, b.Tunnel6} {
				a.LAN.Ping(true, host.String())
				a.Router.Ping(true, host.String())
			}
			// The inner MTU is that of the TUN interface, regardless of the path MTU.
			a.LAN.Ping(true, "-M", "do", "-s", "1472", b.Host4.String())
			a.LAN.Ping(true, "-M", "do", "-s", "1452", b.Host6.String())
			a.LAN.Ping(true, "-s", "20000", b.Host4.String())
			b.LAN.Ping(true, a.Host4.String())
			b.LAN.Ping(true, a.Host6.String())
			l.Iperf(a, b, "-n", "200K", "-b", "2M", "-u", "-l", "1000")
			lab.WantNothingLost(t, gateways...)
		})
	}
}

// A gateway drops a peer's packets whose source is outside that peer's allowed list.
func TestForeignSourceIsRefused(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	gateways := l.Tunnel(lab.TunnelOptions{})
	a, b := l.Clients(), l.Broker()
	at := b.Capture(2048)
	odd := unusualPackets{
		From: netip.MustParseAddr("10.7.0.9"), From6: netip.MustParseAddr("fd00:7::9"),
		To: b.Host4, To6: b.Host6, Count: 40,
	}
	a.LAN.StartRole("unusual", odd).Wait(nil)
	lab.Eventually(t, lab.HangGuard, func() string { // The ping is another flow, so it can overtake those packets.
		got := gateways[1].MustStatus().Peers[0].Refused
		return lab.MissingUnless(got == uint64(2*odd.Count), fmt.Sprintf("%d packets refused, not %d", got, 2*odd.Count))
	})
	a.LAN.Ping(true, b.Host4.String())
	packets := at.Packets()
	for _, p := range packets {
		if f, _ := lab.FlowOf(p); f.Src == odd.From || f.Src == odd.From6 {
			t.Fatalf("came out: %x", p)
		}
	}
	if got := gateways[1].MustStatus().Peers[0].Lanes; got[0].Epochs != 1 || got[1].Epochs != 1 {
		t.Errorf("an epoch ended: %+v", got)
	}
}

// While its peer is down, a gateway returns ICMP unreachable errors, as a router does.
func TestUnreachable(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true})
	a, b := l.Clients(), l.Broker()
	a.LAN.Ping(true, b.Host4.String())
	gateways[1].Terminate()
	lab.Eventually(t, lab.HangGuard, func() string {
		return lab.MissingUnless(!gateways[0].MustStatus().Peers[0].Up, "the peer is still up")
	})
	a.LAN.AwaitUnreachable(b.Host4)
	a.LAN.AwaitUnreachable(b.Host6)
	begin := time.Now()
	out, err := a.LAN.Try("timeout", "10", "mosquitto_pub", "-h", b.Host4.String(), "-t", "x", "-m", "x")
	if err == nil || !strings.Contains(out, "unreachable") && !strings.Contains(out, "No route") {
		t.Errorf("mosquitto_pub: %v: %s", err, out)
	}
	t.Logf("mosquitto_pub knew after %v: %s", time.Since(begin).Round(time.Millisecond), strings.TrimSpace(out))

	gateways[1].Start()
	l.WaitUp(gateways...)
	a.LAN.Ping(true, b.Host4.String())
	a.LAN.Ping(true, b.Host6.String())
}

// Hosts learn of a reduced TUN MTU through ICMP errors.
func TestPacketTooBig(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true, MTU: 1300})
	a, b := l.Clients(), l.Broker()
	if out := a.LAN.Ping(false, "-M", "do", "-s", "1400", b.Host4.String()); !strings.Contains(out, "mtu = 1300") && !strings.Contains(out, "mtu=1300") {
		t.Errorf("IPv4:\n%s", out)
	}
	if out := a.LAN.Ping(false, "-M", "do", "-s", "1400", b.Host6.String()); !strings.Contains(out, "mtu = 1300") && !strings.Contains(out, "mtu=1300") {
		t.Errorf("IPv6:\n%s", out)
	}
	l.Iperf(a, b, "-n", "1M", "-b", "20M")
	l.Iperf(a, b, "-n", "1M", "-b", "20M", "-R")
	lab.WantNothingLost(t, gateways...)
}
