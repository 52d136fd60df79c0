//go:build linux

package lab

import (
	"fmt"
	"net/netip"
)

// A Site is a LAN, with one machine for all its hosts, and its gateway.
type Site struct {
	Number           int
	LAN, Router      *Node // The gateway runs on Router.
	Net4, Net6       netip.Prefix
	Host4, Host6     netip.Addr // These are the addresses of one host on the LAN.
	WAN4, WAN6       netip.Addr
	Tunnel4, Tunnel6 netip.Addr // These are the gateway's addresses inside the tunnel.
	Port             string     // Port is the gateway's bridge port in the wan namespace.
}

func (l *Lab) addSite(i int) {
	s := &Site{
		Number:  i,
		Net4:    netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(i), 0, 0}), 16),
		Net6:    netip.MustParsePrefix(fmt.Sprintf("fd00:%d::/64", i)),
		Host4:   netip.AddrFrom4([4]byte{10, byte(i), 0, 10}),
		Host6:   netip.MustParseAddr(fmt.Sprintf("fd00:%d::10", i)),
		WAN4:    netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}),
		WAN6:    netip.MustParseAddr(fmt.Sprintf("fd00:ff::%d", i)),
		Tunnel4: netip.AddrFrom4([4]byte{10, 99, 0, byte(i)}),
		Tunnel6: netip.MustParseAddr(fmt.Sprintf("fd00:99::%d", i)),
		Port:    fmt.Sprintf("to-gw%d", i),
	}
	lan := "clients"
	if i == 2 {
		lan = "broker"
		s.Net4 = netip.PrefixFrom(s.Net4.Addr(), 24)
	}
	s.LAN = l.AddNode(fmt.Sprintf("%s%d", lan, i))
	s.Router = l.AddNode(fmt.Sprintf("gw%d", i))
	l.Sites = append(l.Sites, s)

	s.Router.IP(fmt.Sprintf("link add wan0 type veth peer name %s netns %s", s.Port, l.WAN.Namespace),
		fmt.Sprintf("link add lan0 type veth peer name eth0 netns %s", s.LAN.Namespace))
	for _, c := range []struct {
		n    *Node
		name string
	}{{s.Router, "wan0"}, {s.Router, "lan0"}, {s.LAN, "eth0"}, {l.WAN, s.Port}} {
		c.n.DisableOffloads(c.name)
	}
	l.WAN.IP(fmt.Sprintf("link set %s master br0 up", s.Port))
	s.Router.IP("link set lan0 up", "link set wan0 up",
		fmt.Sprintf("addr add 172.16.%d.1/30 dev lan0", i),
		fmt.Sprintf("addr add fd00:16:%d::1/64 dev lan0 nodad", i),
		fmt.Sprintf("addr add %s/24 dev wan0", s.WAN4),
		fmt.Sprintf("addr add %s/64 dev wan0 nodad", s.WAN6),
		fmt.Sprintf("route add %s via 172.16.%d.2", s.Net4, i),
		fmt.Sprintf("route add %s via fd00:16:%d::2", s.Net6, i))
	s.Router.Sysctl("net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1", "net.ipv4.conf.all.rp_filter=0")
	s.LAN.Sysctl("net.ipv6.ip_nonlocal_bind=1") // IPv4 can bind to a local prefix without such a setting.
	s.LAN.IP("link set eth0 up",
		fmt.Sprintf("addr add %s/32 dev eth0", s.Host4),
		fmt.Sprintf("addr add %s/128 dev eth0 nodad", s.Host6),
		fmt.Sprintf("addr add 172.16.%d.2/30 dev eth0", i),
		fmt.Sprintf("addr add fd00:16:%d::2/64 dev eth0 nodad", i),
		fmt.Sprintf("route add local %s dev lo", s.Net4),
		fmt.Sprintf("route add local %s dev lo", s.Net6),
		fmt.Sprintf("route add default via 172.16.%d.1 src %s", i, s.Host4),
		fmt.Sprintf("route add default via fd00:16:%d::1 src %s", i, s.Host6))
}

// Host returns the address of the site's i-th host.
func (s *Site) Host(i int) netip.Addr { return AddressAfter(s.Host4, i) }
