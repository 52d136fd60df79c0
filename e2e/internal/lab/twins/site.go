//go:build linux

package twins

import (
	"fmt"
	"net/netip"

	"sheaf/e2e/internal/lab"
)

// firewall is the saved configuration of both routers. It knows nothing of a tunnel.
const firewall = `flush ruleset
table ip nat { chain out { type nat hook postrouting priority 100; oifname wan0 masquerade; }; }
table inet filter {
	chain input { type filter hook input priority 0; policy drop; ct state established,related accept; iifname { lo, lan0 } accept; }
	chain forward {
		type filter hook forward priority 0; policy drop
		ct state established,related accept; ct state invalid drop; iifname lan0 oifname wan0 accept
	}
}`

// legacyFirewall replaces that configuration by the same rules in the legacy iptables.
const legacyFirewall = `set -e
nft flush ruleset
iptables-legacy -t nat -A POSTROUTING -o wan0 -j MASQUERADE
for chain in INPUT FORWARD; do
	iptables-legacy -P $chain DROP
	iptables-legacy -A $chain -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
done
iptables-legacy -A INPUT -i lo -j ACCEPT
iptables-legacy -A INPUT -i lan0 -j ACCEPT
iptables-legacy -A FORWARD -m conntrack --ctstate INVALID -j DROP
iptables-legacy -A FORWARD -i lan0 -o wan0 -j ACCEPT`

// The meter has the first address in each LAN, and the other devices follow.
var meterAddress = netip.MustParseAddr("10.1.0.10")

// A Site is a router with the devices in its LAN.
type Site struct {
	router, lan *lab.Node
	uplink      netip.Addr
	devices     []*device
}

// addSite connects a router to its LAN, and to the isp through an emulated link.
func (l *Lab) addSite(router, lan *lab.Node, uplink netip.Addr) *Site {
	const (
		routerMAC = "02:00:00:00:00:02"
		ispMAC    = "02:00:00:00:00:01"
	)
	w := link
	port := "to-" + router.Name
	w.A, w.B = router.Name+"-near", router.Name+"-far"
	router.IP(fmt.Sprintf("link add wan0 address %s type veth peer name %s netns %s", routerMAC, w.A, l.WAN.Namespace))
	l.isp.IP(fmt.Sprintf("link add %s address %s type veth peer name %s netns %s", port, ispMAC, w.B, l.WAN.Namespace))
	l.WAN.IP("link set "+w.A+" addrgenmode none", "link set "+w.B+" addrgenmode none",
		"link set "+w.A+" up", "link set "+w.B+" up")
	l.WAN.StartRole("relay", w)
	l.route(router, uplink)
	// A cellular link has no ARP, which would count in the bill and could be lost.
	router.IP(fmt.Sprintf("neigh replace %v lladdr %s dev wan0", uplink.Prev(), ispMAC))
	l.isp.IP(fmt.Sprintf("neigh replace %v lladdr %s dev %s", uplink, routerMAC, port))

	router.IP("link add lan0 type veth peer name eth0 netns "+lan.Namespace,
		"addr add 10.1.0.1/24 dev lan0", "link set lan0 up")
	for i := range Devices + 1 {
		lan.IP(fmt.Sprintf("addr add %v/24 dev eth0", lab.AddressAfter(meterAddress, i)))
	}
	lan.IP("link set eth0 up", "route add default via 10.1.0.1 congctl cubic")
	lan.DisableOffloads("eth0")
	router.Sysctl("net.ipv4.ip_forward=1")
	router.Run("nft", firewall)
	return &Site{router: router, lan: lan, uplink: uplink}
}

// bill returns the IP bytes that the router has sent to its link and received from it.
func (s *Site) bill() int {
	sent, got := (&lab.Site{Router: s.router}).WANCounters()
	return int(sent.Bytes + got.Bytes)
}
