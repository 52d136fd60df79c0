//go:build linux

package lab

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
)

// SetDirectRoutes adds or removes routes that cross the WAN without the tunnel, for baseline measurements. Each
// route covers half of a prefix, so it is more specific than the tunnel's route.
func (l *Lab) SetDirectRoutes(on bool) {
	do := map[bool]string{true: "add", false: "del"}[on]
	for _, s := range l.Sites {
		for _, o := range l.Sites {
			if s == o {
				continue
			}
			for _, half := range Halves(o.Net4) {
				s.Router.IP(fmt.Sprintf("route %s %s via %s", do, half, o.WAN4))
			}
			for _, half := range Halves(o.Net6) {
				s.Router.IP(fmt.Sprintf("route %s %s via %s", do, half, o.WAN6))
			}
		}
	}
}

// Halves returns the two prefixes that make up p.
func Halves(p netip.Prefix) [2]netip.Prefix {
	upper := p.Addr().AsSlice()
	upper[p.Bits()/8] |= 0x80 >> (p.Bits() % 8)
	a, _ := netip.AddrFromSlice(upper)
	return [2]netip.Prefix{netip.PrefixFrom(p.Addr(), p.Bits()+1), netip.PrefixFrom(a, p.Bits()+1)}
}

// Counters holds an interface's IP packet and byte counters.
type Counters struct{ Packets, Bytes uint64 }

// Sub returns the increase since an earlier reading.
func (c Counters) Sub(o Counters) Counters { return Counters{c.Packets - o.Packets, c.Bytes - o.Bytes} }

// ethernetHeader is the length of the Ethernet header, which the interface counters include.
const ethernetHeader = 14

// WANCounters returns what the site's gateway sent to and got from the WAN.
func (s *Site) WANCounters() (sent, got Counters) {
	s.Router.Lab.T.Helper()
	c := s.WANInterface().Statistics
	return Counters{c.TxPackets, c.TxBytes - ethernetHeader*c.TxPackets},
		Counters{c.RxPackets, c.RxBytes - ethernetHeader*c.RxPackets}
}

// WANInterface returns the current attributes of the gateway's WAN interface.
func (s *Site) WANInterface() *netlink.LinkAttrs {
	s.Router.Lab.T.Helper()
	var link netlink.Link
	err := s.Router.Inside(func() (err error) {
		link, err = netlink.LinkByName("wan0")
		return err
	})
	if err != nil {
		s.Router.Lab.T.Fatal(err)
	}
	return link.Attrs()
}

// A BrokerRoute is a broker and the address from which a client connects to it.
type BrokerRoute struct {
	Broker netip.AddrPort
	From   netip.Addr
}

// AddBypass routes BypassHost to the broker's site without the tunnel. It returns the tunnelled path and the
// direct path to the broker.
func (l *Lab) AddBypass() []BrokerRoute {
	l.bypass.Do(func() {
		// The rule names the broker's subnet, because the gateway overrides a wider one.
		l.Clients().Router.IP(fmt.Sprintf("route add default via %s table 100", l.Broker().WAN4),
			fmt.Sprintf("rule add from %s to %s table 100", BypassHost, l.Broker().Net4))
		l.Broker().Router.IP(fmt.Sprintf("route add %s via %s", BypassHost, l.Clients().WAN4))
	})
	return []BrokerRoute{{l.BrokerAddress(), l.Clients().Host4}, {l.BrokerAddress(), BypassHost}}
}

// DropUDP adds or removes a firewall rule that drops UDP from the WAN.
func (s *Site) DropUDP(yes bool) {
	if !yes {
		s.Router.Run("nft", "delete table inet noudp")
		return
	}
	s.Router.Run("nft", `add table inet noudp;
		add chain inet noudp in { type filter hook prerouting priority -300; };
		add rule inet noudp in iifname "wan0" meta l4proto udp drop`)
}

// PointToPoint keeps ARP and neighbour discovery off the link between two sites, and gives the
// hosts Linux's default congestion control. With forward, packets cross it without a tunnel.
func (l *Lab) PointToPoint(forward bool) {
	for i, s := range l.Sites {
		other := l.Sites[1-i]
		s.Router.IP(fmt.Sprintf("neigh replace %s lladdr %s dev wan0", other.WAN4, other.WANInterface().HardwareAddr))
		s.Router.Sysctl("net.ipv6.conf.wan0.disable_ipv6=1")
		s.LAN.IP(fmt.Sprintf("route change default via 172.16.%d.1 src %s congctl cubic", s.Number, s.Host4))
		if forward {
			s.Router.IP(fmt.Sprintf("route add %s via %s", other.Net4, other.WAN4))
		}
	}
}

// SentBytes returns the IP bytes that both gateways have sent to the link.
func (l *Lab) SentBytes() (total int) {
	for _, s := range l.Sites {
		sent, _ := s.WANCounters()
		total += int(sent.Bytes)
	}
	return total
}

// Blackout cuts the clients' site off the WAN for a time. It returns the time just before
// the link is restored.
func (l *Lab) Blackout(length time.Duration) (end time.Time) {
	l.WAN.IP("link set " + l.Clients().Port + " nomaster")
	time.Sleep(length)
	end = time.Now()
	l.WAN.IP("link set " + l.Clients().Port + " master br0")
	return end
}

// DropInbound drops all IP packets that reach the site's gateway from the WAN, for the given time.
func (s *Site) DropInbound(length time.Duration) {
	s.Router.Run("nft", `add table inet deaf; add chain inet deaf in { type filter hook prerouting priority -300; };
		add rule inet deaf in iifname "wan0" drop`)
	time.Sleep(length)
	s.Router.Run("nft", "delete table inet deaf")
}

// Iperf runs iperf3 from one site to another, and returns its report.
func (l *Lab) Iperf(from, to *Site, args ...string) []byte {
	l.T.Helper()
	server := Launch(l.T, "iperf3 server", to.LAN.Command("iperf3", "-s", "-1", "-B", to.Host4.String()))
	to.LAN.AwaitListening(":5201")
	cmd := from.LAN.Command("iperf3",
		append([]string{"-J", "-c", to.Host4.String(), "-B", from.Host4.String()}, args...)...)
	out, err := RunFor(cmd, HangGuard)
	if err != nil {
		l.T.Fatalf("iperf3 %v: %v\n%s", args, err, out)
	}
	<-server.Done
	return out
}

// EnableNAT masquerades the gateway's outgoing UDP flows with random source ports. The conntrack timeout is short
// for new or unanswered flows, and long for established ones.
func (s *Site) EnableNAT(short, long time.Duration) {
	s.Router.Lab.T.Helper()
	s.Router.Run("nft", `add table ip nat
		add chain ip nat out { type nat hook postrouting priority 100; }
		add rule ip nat out oifname wan0 meta l4proto udp masquerade to :10000-29999 fully-random`)
	s.Router.Sysctl(fmt.Sprintf("net.netfilter.nf_conntrack_udp_timeout=%d", short/time.Second),
		fmt.Sprintf("net.netfilter.nf_conntrack_udp_timeout_stream=%d", long/time.Second))
}

// SilenceWAN suppresses ARP and all IPv6 on the WAN. This background traffic would add as much to the interface
// counters as an idle tunnel does.
func (l *Lab) SilenceWAN() {
	l.T.Helper()
	l.WAN.Sysctl("net.ipv6.conf.all.disable_ipv6=1")
	for i, s := range l.Sites {
		o := l.Sites[1-i]
		s.Router.Run("nft", "table ip6 hush { chain out { type filter hook output priority 0; oifname wan0 drop; }; }")
		s.Router.IP(fmt.Sprintf("neigh replace %s dev wan0 nud permanent lladdr %s",
			o.WAN4, o.WANInterface().HardwareAddr))
	}
}

// Shape limits the link between the first two sites in each direction. The rate is in bit/s and includes
// Ethernet headers. The backlog is the maximum queueing delay.
func (l *Lab) Shape(rate int, backlog time.Duration) {
	l.T.Helper()
	for _, s := range l.Sites[:2] {
		l.WAN.Run("tc", "qdisc", "add", "dev", s.Port, "root", "tbf",
			"rate", fmt.Sprintf("%dbit", rate), "burst", "1600", "latency", backlog.String())
	}
}

// BypassHost is the client address that bypasses the tunnel after a call of AddBypass.
var BypassHost = netip.MustParseAddr("172.16.1.2")
