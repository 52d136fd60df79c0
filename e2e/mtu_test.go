package e2e

import (
	"fmt"
	"testing"
	"time"

	"sheaf/tools/checker/check"
)

// narrow is the reduced path MTU. The initial one is 1500.
const narrow = 1300

// The path MTU drops while the gateways are connected, as after an uplink failover. Large messages still
// arrive. Small ones are delayed behind them once, until the gateway detects the new MTU.
func TestPathMTUFalls(t *testing.T) {
	concurrently(t)
	for _, c := range []struct {
		name    string
		carrier string
		o       tunnelOptions
		silent  bool // silent stops the router from sending ICMP.
		fall    func(l *lab)
	}{
		{"quic", "quic", tunnelOptions{}, false, (*lab).narrowPath},
		{"quic over IPv6", "quic", tunnelOptions{outside6: true}, false, (*lab).narrowPath},
		{"quic, own device", "quic", tunnelOptions{}, true, (*lab).narrowDevice},
		{"quic, no ICMP", "quic", tunnelOptions{}, true, (*lab).narrowPath},
		{"tls", "tls", tunnelOptions{}, false, (*lab).narrowPath},
		{"tls, no ICMP", "tls", tunnelOptions{}, true, (*lab).narrowPath},
	} {
		t.Run(c.name, func(t *testing.T) {
			sideBySide(t)
			l := newLab(t, 2)
			l.broker().mosquitto()
			l.router(c.silent)
			c.o.offload, c.o.top = true, fmt.Sprintf("carrier = [%q]", c.carrier)
			gateways := l.tunnel(c.o)
			small, large := l.besideLarge(func() { c.fall(l) })
			small.report(t, "small messages")
			large.report(t, "large messages")
			small.wantComplete(t, smallSubscribers)
			large.wantComplete(t, largeSubscribers)
			for _, g := range gateways {
				for _, lane := range g.mustStatus().Peers[0].Lanes {
					t.Logf("%s: %s: %d epochs, %d dropped, %s", g.site.gw.name, lane.Class, lane.Epochs, lane.Dropped, lane.Ended)
				}
			}
			observeTime(t, "worst latency of small messages", small.Latency.Max, 0)
		})
	}
}

const smallSubscribers, largeSubscribers = 20, 3

// besideLarge measures concurrent fan-outs of small and large messages to separate subscribers. It calls fall
// after 2 s.
func (l *lab) besideLarge(fall func()) (small, large *measurement) {
	l.t.Helper()
	const length, trace = 7 * time.Second, 6000
	topic := "plant/line-3/trace"
	subs := l.clients().lan.help("subscribe", subscribers{
		Broker: l.brokerAddress(), First: addressAfter(l.clients().host4, 1000), Count: largeSubscribers, Topic: topic,
	})
	pub := l.broker().lan.help("publish", publisher{
		Broker: l.brokerAddress(), From: addressAfter(l.broker().host4, 2), Topic: topic, Rate: 4, For: length, Trace: trace,
	})
	small = l.fanOutWith(fanout{subscribers: smallSubscribers, rate: 20, length: length - time.Second}, fall)
	var p check.Log
	pub.wait(&p)
	subs.awaitDeliveries(p)
	return small, &measurement{Report: subs.deliveries(p)}
}

// router puts a router in the place of the bridge between the first two sites. A
// silent one sends no ICMP.
func (l *lab) router(silent bool) {
	l.t.Helper()
	l.wan.sysctl("net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1", "net.ipv4.conf.all.rp_filter=0")
	l.wan.ip("addr add 192.0.2.254/32 dev lo", "addr add fd00:ff::fe/128 dev lo")
	for i, s := range l.sites[:2] {
		o := l.sites[1-i]
		l.wan.sysctl("net.ipv4.conf."+s.port+".proxy_arp=1", "net.ipv4.conf."+s.port+".rp_filter=0",
			"net.ipv4.neigh."+s.port+".proxy_delay=0", "net.ipv6.conf."+s.port+".proxy_ndp=1",
			"net.ipv6.neigh."+s.port+".proxy_delay=0")
		l.wan.ip("link set "+s.port+" nomaster",
			fmt.Sprintf("route add %s/32 dev %s", s.wan4, s.port),
			fmt.Sprintf("route add %s/128 dev %s", s.wan6, s.port),
			fmt.Sprintf("neigh add proxy %s dev %s", o.wan6, s.port))
	}
	if silent {
		for _, version := range []string{"-4", "-6"} {
			l.wan.run("ip", version, "rule", "add", "pref", "1", "ipproto", "icmp", "blackhole")
		}
	}
}

// narrowPath lowers the MTU of the router's routes.
func (l *lab) narrowPath() {
	l.t.Helper()
	for _, s := range l.sites[:2] {
		l.wan.ip(fmt.Sprintf("route replace %s/32 dev %s mtu lock %d", s.wan4, s.port, narrow),
			fmt.Sprintf("route replace %s/128 dev %s mtu %d", s.wan6, s.port, narrow))
	}
}

// narrowDevice lowers the MTU of the gateways' WAN interfaces.
func (l *lab) narrowDevice() {
	l.t.Helper()
	for _, s := range l.sites[:2] {
		s.gw.ip(fmt.Sprintf("link set wan0 mtu %d", narrow))
	}
}
