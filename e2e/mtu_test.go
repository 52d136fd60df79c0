//go:build linux

package e2e

import (
	"fmt"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/check"
)

// narrow is the reduced path MTU. The initial one is 1500.
const narrow = 1300

// The path MTU drops while the gateways are connected, as after an uplink failover. Large messages still
// arrive. Small ones are delayed behind them once, until the gateway detects the new MTU.
func TestPathMTUFalls(t *testing.T) {
	lab.ParallelUnlimited(t)
	for _, c := range []struct {
		name    string
		carrier string
		o       lab.TunnelOptions
		silent  bool // silent stops the router from sending ICMP.
		fall    func(l *lab.Lab)
	}{
		{"quic", "quic", lab.TunnelOptions{}, false, lowerPathMTU},
		{"quic over IPv6", "quic", lab.TunnelOptions{OverIPv6: true}, false, lowerPathMTU},
		{"quic, own device", "quic", lab.TunnelOptions{}, true, lowerInterfaceMTU},
		{"quic, no ICMP", "quic", lab.TunnelOptions{}, true, lowerPathMTU},
		{"tls", "tls", lab.TunnelOptions{}, false, lowerPathMTU},
		{"tls, no ICMP", "tls", lab.TunnelOptions{}, true, lowerPathMTU},
	} {
		t.Run(c.name, func(t *testing.T) {
			lab.Parallel(t)
			l := lab.New(t, 2)
			l.Broker().StartMosquitto()
			addRouter(l, c.silent)
			c.o.Offload, c.o.Top = true, fmt.Sprintf("carrier = [%q]", c.carrier)
			gateways := l.Tunnel(c.o)
			small, large := besideLarge(l, func() { c.fall(l) })
			small.Log(t, "small messages")
			large.Log(t, "large messages")
			small.WantComplete(t, smallSubscribers)
			large.WantComplete(t, largeSubscribers)
			for _, g := range gateways {
				for _, lane := range g.MustStatus().Peers[0].Lanes {
					t.Logf("%s: %s: %d epochs, %d dropped, %s", g.Site.Router.Name, lane.Class, lane.Epochs, lane.Dropped, lane.Ended)
				}
			}
			lab.ObserveTime(t, "worst latency of small messages", small.Latency.Max, 0)
		})
	}
}

const smallSubscribers, largeSubscribers = 20, 3

// besideLarge measures concurrent fan-outs of small and large messages to separate subscribers. It calls fall
// after 2 s.
func besideLarge(l *lab.Lab, fall func()) (small, large *lab.Measurement) {
	l.T.Helper()
	const length, trace = 7 * time.Second, 6000
	topic := "plant/line-3/trace"
	subs := l.Clients().LAN.StartRole("subscribe", lab.Subscribers{
		Broker: l.BrokerAddress(), First: l.Clients().Host(1000), Count: largeSubscribers, Topic: topic,
	})
	pub := l.Broker().LAN.StartRole("publish", lab.Publisher{
		Broker: l.BrokerAddress(), From: l.Broker().Host(2), Topic: topic, Rate: 4, For: length, Trace: trace,
	})
	small = l.FanOutWith(lab.FanOut{Subscribers: smallSubscribers, Rate: 20, Length: length - time.Second}, fall)
	var p check.Log
	pub.Wait(&p)
	subs.AwaitDeliveries(p)
	return small, &lab.Measurement{Report: subs.Deliveries(p)}
}

// addRouter puts a router in the place of the bridge between the first two sites. A
// silent one sends no ICMP.
func addRouter(l *lab.Lab, silent bool) {
	l.T.Helper()
	l.WAN.Sysctl("net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1", "net.ipv4.conf.all.rp_filter=0")
	l.WAN.IP("addr add 192.0.2.254/32 dev lo", "addr add fd00:ff::fe/128 dev lo")
	for i, s := range l.Sites[:2] {
		o := l.Sites[1-i]
		l.WAN.Sysctl("net.ipv4.conf."+s.Port+".proxy_arp=1", "net.ipv4.conf."+s.Port+".rp_filter=0",
			"net.ipv4.neigh."+s.Port+".proxy_delay=0", "net.ipv6.conf."+s.Port+".proxy_ndp=1",
			"net.ipv6.neigh."+s.Port+".proxy_delay=0")
		l.WAN.IP("link set "+s.Port+" nomaster",
			fmt.Sprintf("route add %s/32 dev %s", s.WAN4, s.Port),
			fmt.Sprintf("route add %s/128 dev %s", s.WAN6, s.Port),
			fmt.Sprintf("neigh add proxy %s dev %s", o.WAN6, s.Port))
	}
	if silent {
		for _, version := range []string{"-4", "-6"} {
			l.WAN.Run("ip", version, "rule", "add", "pref", "1", "ipproto", "icmp", "blackhole")
		}
	}
}

// lowerPathMTU lowers the MTU of the router's routes.
func lowerPathMTU(l *lab.Lab) {
	l.T.Helper()
	for _, s := range l.Sites[:2] {
		l.WAN.IP(fmt.Sprintf("route replace %s/32 dev %s mtu lock %d", s.WAN4, s.Port, narrow),
			fmt.Sprintf("route replace %s/128 dev %s mtu %d", s.WAN6, s.Port, narrow))
	}
}

// lowerInterfaceMTU lowers the MTU of the gateways' WAN interfaces.
func lowerInterfaceMTU(l *lab.Lab) {
	l.T.Helper()
	for _, s := range l.Sites[:2] {
		s.Router.IP(fmt.Sprintf("link set wan0 mtu %d", narrow))
	}
}
