//go:build linux

package e2e

import (
	"fmt"
	"net/netip"
	"regexp"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/deployment"
	"sheaf/e2e/internal/lab/userhost"
)

// TestSiteNetworks adopts a server at sites whose own networks need care.
func TestSiteNetworks(t *testing.T) {
	lab.Require(t)
	lab.SlimSheaf(t) // A first build would take the CPUs from the parallel tests.
	lab.ParallelUnlimited(t)
	for _, setup := range []deployment.Setup{
		{IP: deployment.OverIPv4, Build: deployment.SlimBuild},
		{IP: deployment.OverIPv6, Build: deployment.FullBuild},
	} {
		name := fmt.Sprint(setup.IP, ",", setup.Build)
		t.Run("router,"+name, func(t *testing.T) {
			l := newAdoptionLab(t, setup)
			l.moveRoutersOwnClient()
			l.addLaterVPNRule()
			l.fallBackIntoVPN()
		})
		t.Run("beside the router,"+name, func(t *testing.T) { newAdoptionLab(t, setup).adoptBesideRouter() })
	}
}

// pick returns the text for the lab's IP version.
func (l *adoptionLab) pick(v4, v6 string) string {
	if l.device.Is4() {
		return v4
	}
	return v6
}

// moveRoutersOwnClient has an input filter, and a NAT rule that changes neither the address nor the port of that client.
func (l *adoptionLab) moveRoutersOwnClient() {
	l.Plant.Run("nft", `flush chain inet filter nat; table inet filter {
		chain nat { oifname { wan0, vpn0 } masquerade; }
		chain input { type filter hook input priority 0; policy drop; ct state established,related accept; iifname lo accept; meta l4proto ipv6-icmp accept; }
	}`)
	l.Join(" --subnet "+l.lan, "")
	clients := l.wantPath(true)
	l.mustSet("+=")
	l.wantReset(clients)
	l.wantPath(false)
}

// addLaterVPNRule sends the LAN over a second link to the broker's host, with a rule that comes before the gateway's.
func (l *adoptionLab) addLaterVPNRule() {
	near, far := l.vpnAddress(), l.vpnAddress().Next()
	address, ip := "addr add %v/"+l.pick("24", "64")+" dev vpn0", l.pick("ip", "ip -6")
	l.Plant.IP("link add vpn0 type veth peer name vpn0 netns "+l.Hub.Namespace, "link set vpn0 up", fmt.Sprintf(address, near))
	l.Hub.IP("link set vpn0 up", fmt.Sprintf(address, far))
	l.Plant.Run("nft", "add rule inet filter forward iifname lan0 oifname vpn0 accept")
	l.Plant.Sh(fmt.Sprintf("%s route add %v via %v table 220 && %[1]s rule add iif lan0 lookup 220", ip, l.server.Addr(), far))
	l.Plant.AwaitOutput("sheaf status", "uses the tunnel only from [^,]*, because an ip rule [^\n]* takes the packets from "+l.lan)
	device := l.subscribeFrom(near)

	findings := l.Plant.Sh("sheaf doctor || true")
	fix := regexp.MustCompile(ip + " rule add[^;\n]*").FindString(findings)
	if fix == "" {
		l.T.Fatalf("doctor prints no command:\n%s", findings)
	}
	l.Plant.Sh(fix)
	device.WantClosed()
	l.Plant.AwaitOutput("sheaf status", "uses the tunnel, from")
	l.subscribeFrom(l.device)
}

// vpnAddress returns the router's address in the VPN.
func (l *adoptionLab) vpnAddress() netip.Addr {
	return netip.MustParseAddr(l.pick("198.19.0.1", "fd00:19::1"))
}

// fallBackIntoVPN checks that the device and the router's own client each keep their own route on the direct path.
func (l *adoptionLab) fallBackIntoVPN() {
	l.refuseTunnelledClients()
	l.subscribeFrom(l.vpnAddress())
	if own := l.subscribe(l.Plant, netip.Addr{}, l.server); !own.direct {
		l.T.Errorf("the router's own client comes from %v", own.source)
	}

	l.T.Log("NAT hides the device from the gateway")
	l.Plant.Run("nft", "add rule inet filter nat iifname lan0 masquerade")
	l.subscribeFrom(l.vpnAddress())

	l.Plant.Sh(l.pick("ip", "ip -6") + " rule add pref 2002 fwmark 7 lookup 220")
	l.Plant.WantOutput("sheaf doctor", "priority 2002 routes by firewall marks")
}

func (l *adoptionLab) refuseTunnelledClients() {
	l.Hub.Run("nft", "table inet block { chain input { type filter hook input priority 0; tcp dport 1883 iifname sheaf0 tcp flags syn reject with tcp reset; }; }")
}

// subscribeFrom connects the device, which the broker must see at the given address.
func (l *adoptionLab) subscribeFrom(want netip.Addr) subscriber {
	l.T.Helper()
	s := l.subscribe(l.Plant.LAN, l.device, l.server)
	if s.source != want.String() {
		l.T.Fatalf("the device comes from %s, want %v\n%s", s.source, want, l.Plant.Sh("ip rule; ip -6 rule; sheaf status || true"))
	}
	l.wantServed(s)
	return s
}

// movePlantBesideRouter makes a further host in the device's LAN the site's gateway.
func (l *adoptionLab) movePlantBesideRouter() {
	router, device, gateway := l.Plant, l.Plant.LAN, userhost.New(l.Lab.Lab, "beside")
	program := l.Dir + "/site-program"
	router.Sh("cp /usr/bin/sheaf " + program)
	gateway.Sh("install " + program + " /usr/bin/sheaf")
	lan := l.AddNode("switch")
	lan.IP("link add br0 type bridge mcast_snooping 0", "link set br0 up")
	router.IP("link del lan0")
	for n, h := range map[int]*userhost.Host{1: router, 3: gateway, 10: device} {
		h.IP(fmt.Sprintf("link add lan0 type veth peer name port%d netns %s", n, lan.Namespace), "link set lan0 up",
			fmt.Sprintf(l.pick("addr add 10.1.0.%d/24 dev lan0", "addr add fd00:1::%d/64 dev lan0"), n))
		lan.IP(fmt.Sprintf("link set port%d master br0 up", n))
		if h != router {
			h.IP("route add default via " + l.pick("10.1.0.1", "fd00:1::1"))
		}
	}
	gateway.Peer, gateway.LAN, l.Hub.Peer, l.Plant = l.Hub, device, gateway, gateway
}

// adoptBesideRouter follows "A gateway beside the router" in docs/existing-fleet.md, which is to paste what join prints.
func (l *adoptionLab) adoptBesideRouter() {
	l.movePlantBesideRouter()
	l.Join(" --subnet "+l.lan, "")
	if l.device.Is6() { // Join names only the hub's endpoint, and the broker has another address.
		l.Plant.LAN.IP(fmt.Sprintf("route add %v via fd00:1::3", l.server.Addr()))
	}
	l.subscribeFrom(l.uplink) // An ICMP redirect would now teach the device to avoid the gateway.
	l.mustSet("+=")
	clients := l.wantPath(false)

	if l.device.Is4() {
		l.T.Log("DHCP names the gateway as the device's router")
		l.Plant.LAN.IP("route flush via 10.1.0.3", "route replace default via 10.1.0.3")
		l.subscribeFrom(l.device)
	}
	l.wantServed(l.subscribe(l.Plant.LAN, l.device, l.otherPort))

	l.T.Log("the tunnel does not reach the broker")
	l.refuseTunnelledClients()
	l.wantPath(true)

	l.T.Log("the gateway stops")
	l.Plant.StopGateway()
	l.wantReset(clients)
	l.wantPath(true)
}
