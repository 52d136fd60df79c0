//go:build linux

package vm

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/order"
)

// sink configures the sink role, which counts the UDP datagrams that arrive at an address.
type sink struct{ At netip.AddrPort }

func countDatagrams(a sink) (int, error) {
	c, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(a.At))
	if err != nil {
		return 0, err
	}
	_ = c.SetReadBuffer(8 << 20)
	got := make(chan int)
	go func() {
		n, b := 0, make([]byte, 2048)
		for {
			if _, _, err := c.ReadFromUDPAddrPort(b); err != nil {
				got <- n
				return
			}
			n++
		}
	}()
	lab.SignalReady()
	lab.AwaitFinish()
	c.Close()
	return <-got, nil
}

// A packetRate holds the measured packet rate and latency of a guest's NIC.
type packetRate struct {
	perSecond float64 // frames of 162 bytes from the guest
	arrived   int     // arrived counts the flood's datagrams that were received.
	echo      order.Quantiles
}

// floodDatagrams is how many datagrams a flood has.
const floodDatagrams = 30000

// TestGuestPacketRate measures a guest's frame rate over each kind of port and over QEMU's user-mode network. Under
// emulation, the guest itself accounts for most of the cost per frame.
func TestGuestPacketRate(t *testing.T) {
	l := lab.New(t, 2)
	gateways := l.Configure(lab.TunnelOptions{Ports: map[*lab.Site]string{l.Clients(): guestTables(l, 1, 1, "")}})
	withoutRoot(l, gateways[0])
	l.StartAll(gateways...)
	at := guestID{1, 1}
	user := portKind{"user", 8}
	g := boot(l.Clients().Router, machine{name: "paced", nics: append(guestNICs(l, at), nic{kind: user.name, mac: at.mac(user)})})
	measure := func(k portKind) packetRate {
		to, echo := netip.AddrPortFrom(at.routers(k)[0], 9), at.routers(k)[0]
		received := func() int { return int(portStatus(l, gateways[0], at.port(k)).Link.Received) }
		var counter *lab.RoleProcess
		if k == user {
			to, echo = netip.AddrPortFrom(userRouter, 9999), userRouter
			counter = l.Clients().Router.StartRole("sink", sink{netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), 9999)})
			g.ask("net", order.Net{MAC: at.mac(user), Addresses: []netip.Prefix{netip.PrefixFrom(userAddress, 24)}, Routers: []netip.Addr{userRouter}}, nil)
		} else {
			g.ask("net", at.net(k), nil)
		}
		var p order.Pinged
		g.ask("ping", order.Ping{To: echo, Count: 200, Every: 5 * time.Millisecond, Wait: 5 * time.Second}, &p)
		before := 0
		if k != user {
			before = received()
		}
		var f order.Flooded
		g.ask("flood", order.Flood{To: to, Size: 120, Count: floodDatagrams}, &f)
		time.Sleep(500 * time.Millisecond)
		m := packetRate{perSecond: float64(f.Sent) / f.Took.Seconds(), echo: p.Took}
		if k == user {
			counter.Finish(&m.arrived)
		} else {
			lab.Eventually(t, lab.HangGuard, func() string {
				m.arrived = received() - before
				return lab.MissingUnless(m.arrived >= floodDatagrams, fmt.Sprintf("%s: %d of %d frames arrived", k.name, m.arrived, floodDatagrams))
			})
		}
		t.Logf("%-10s %6.0f frames/s from the guest, %d of %d arrived; echo p50 %.2f ms, p99 %.2f ms, %d of 200", k.name, m.perSecond, m.arrived, floodDatagrams, lab.Milliseconds(p.Took.P50), lab.Milliseconds(p.Took.P99), p.Got)
		return m
	}
	slirp := measure(user)
	for _, k := range portKinds {
		m := measure(k)
		lab.Observe(t, lab.Sample{What: k.name + " against QEMU's user-mode network, frames/s", Value: m.perSecond, Baseline: slirp.perSecond})
	}
}
