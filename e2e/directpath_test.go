//go:build linux

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/deployment"
	"sheaf/e2e/internal/lab/userhost"
)

// These are the first bytes of an MQTT client and of a TLS client, as printf takes them.
const (
	mqttLogin   = `\x10\x0c\x00\x04MQTT\x04\x02\x00\x3c\x00\x00`
	clientHello = `\x16\x03\x01\x00\x04\x01\x00\x00\x00`
)

// watchUplink counts the segments with payload that reach the broker's port beside the tunnel.
func (l *adoptionLab) watchUplink() {
	l.Hub.Run("nft", `table inet watch {
		counter payload {}
		chain input { type filter hook input priority -10; iifname wan0 tcp dport 1883 tcp flags psh counter name payload; }
	}`)
}

// sendFirstBytes connects a client, and waits up to 3 s for the answer to its first bytes.
func (l *adoptionLab) sendFirstBytes(from *userhost.Host, first string) {
	from.Sh(fmt.Sprintf(`timeout 3 bash -c 'exec 3<>/dev/tcp/%v/1883 && printf "%s" >&3 && head -c1 <&3' >/dev/null 2>&1 || true`,
		l.server.Addr(), first))
}

// wantDirectBytes sends a client's first bytes, and checks whether they cross the uplink.
func (l *adoptionLab) wantDirectBytes(from *userhost.Host, first string, want bool) {
	l.T.Helper()
	l.Hub.Run("nft", "reset counters table inet watch")
	l.sendFirstBytes(from, first)
	if got := !strings.Contains(l.Hub.Sh("nft list counter inet watch payload"), "packets 0 "); got != want {
		l.T.Errorf("the bytes %s have crossed the uplink: %v, want %v\n%s", first, got, want, l.Plant.Sh("ip rule; ip -6 rule; sheaf status || true"))
	}
}

func (l *adoptionLab) wantNoDirectLogin() {
	l.T.Helper()
	l.wantDirectBytes(l.Plant.LAN, mqttLogin, false)
	l.wantDirectBytes(l.Plant, mqttLogin, false)
}

// TestPrivateAddressHasADirectPathOnlyForTLS adopts an address that the site's default route also leads to.
func TestPrivateAddressHasADirectPathOnlyForTLS(t *testing.T) {
	lab.Require(t)
	lab.SlimSheaf(t) // A first build would take the CPUs from the parallel tests.
	lab.ParallelUnlimited(t)
	for _, setup := range []deployment.Setup{
		{IP: deployment.OverIPv4, Build: deployment.SlimBuild},
		{IP: deployment.OverIPv6, Build: deployment.FullBuild},
	} {
		t.Run(fmt.Sprint(setup.IP, ",", setup.Build), func(t *testing.T) {
			l := newAdoptionLab(t, setup)
			hub := l.server.Addr()
			l.server = netip.MustParseAddrPort(l.pick("100.64.0.9:1883", "[fd00:64::9]:1883"))
			l.Hub.IP(fmt.Sprintf("addr add %v dev lo", l.server.Addr()))
			l.Plant.IP(fmt.Sprint("route replace default via ", hub))
			l.Plant.LAN.IP("addr del " + l.pick("10.1.9.10/24", "fd00:9::10/64") + " dev eth0")
			l.uplink = netip.MustParseAddr(l.pick("192.0.2.1", "fd00:ff::1"))
			l.watchUplink()
			l.Join(" --subnet "+l.lan+l.pick(" --map 10.128.0.0/16", ""), "")
			l.wantDirectBytes(l.Plant.LAN, mqttLogin, true)
			l.Hub.WantOutput(fmt.Sprintf("sheaf set 'adopt+=%v'", l.server), `fallback = "plain".*In effect`)
			l.Plant.WantOutput(listFindings, `private address.*fallback = "plain"`)
			l.keepPrivateAddressInTheTunnel()
		})
	}
}

// startPlant starts the site's gateway, and waits until it steers the devices.
func (l *adoptionLab) startPlant() {
	l.Plant.StartGateway("exec sheaf up")
	l.Plant.AwaitOutput("ip route show table all", l.server.Addr().String()+" dev sheaf0")
	l.Plant.AwaitOutput("sheaf status", "uses the tunnel")
}

func (l *adoptionLab) keepPrivateAddressInTheTunnel() {
	l.wantPath(false)
	l.sendFirstBytes(l.Plant.LAN, clientHello) // The site now knows that the server has both kinds of client.

	l.T.Log("the tunnel does not reach the broker")
	l.refuseTunnelledClients()
	l.wantNoDirectLogin()
	l.wantDirectBytes(l.Plant.LAN, clientHello, true)
	l.Hub.Run("nft", "delete table inet block")

	l.T.Log("the site stops, and is killed")
	l.Plant.StopGateway()
	l.wantNoDirectLogin()
	l.startPlant()
	l.wantPath(false)
	l.killPlant()
	l.wantNoDirectLogin()

	l.T.Log("the site boots")
	l.Plant.Sh("ip rule flush pref 116; ip -6 rule flush pref 116; sheaf up --refuse")
	l.wantNoDirectLogin()
	l.Plant.WantOutput("sheaf down", "removed the unreachable route for "+l.server.Addr().String())
	l.wantDirectBytes(l.Plant.LAN, mqttLogin, true)
	l.Plant.Sh("sheaf up --refuse")
	l.wantNoDirectLogin()

	l.T.Log("the site is on a private APN")
	l.Plant.Sh(`sed -i '/^\[tun\]/a fallback = "plain"' /etc/sheaf/sheaf.toml`)
	l.startPlant()
	l.wantPath(false)
	l.refuseTunnelledClients()
	l.wantDirectBytes(l.Plant.LAN, mqttLogin, true)
	l.Plant.StopGateway()
	l.wantDirectBytes(l.Plant.LAN, mqttLogin, true)
}

func TestDeviceGetsNoPathThatItLacked(t *testing.T) {
	l := newAdoptionLab(t, deployment.Setup{IP: deployment.OverIPv4, Build: deployment.FullBuild})
	l.watchUplink()
	l.Join(" --subnet "+l.lan+" --map 10.128.0.0/16", "")
	l.mustSet("+=")
	l.sendFirstBytes(l.Plant.LAN, clientHello)
	l.refuseTunnelledClients()
	l.wantDirectBytes(l.Plant.LAN, mqttLogin, true)

	t.Log("a mark selects a VPN")
	l.Plant.IP("link add vpn0 up type veth peer name vpn1", "link set vpn1 up", "route add default dev vpn0 table 220",
		"rule add pref 2002 fwmark 7 lookup 220")
	l.wantDirectBytes(l.Plant.LAN, mqttLogin, false)
	l.wantDirectBytes(l.Plant.LAN, clientHello, true)
	l.Plant.WantOutput("sheaf status", "10.1.0.10 has a direct path only with TLS")

	t.Log("the firewall denies the uplink")
	l.Plant.IP("rule del pref 2002")
	l.Plant.Run("nft", "insert rule inet filter forward ip saddr 10.1.0.10 oifname wan0 drop")
	l.wantDirectBytes(l.Plant.LAN, mqttLogin, false)
	l.wantDirectBytes(l.Plant.LAN, clientHello, false)
	l.wantDirectBytes(l.Plant, mqttLogin, true)
	l.Plant.WantOutput("sheaf status", "10.1.0.10 has no direct path, because chain forward")
}

// The hub resets all connections of a site whose probe it has seen.
func TestConnectionWithoutADirectPathOutlastsAFallback(t *testing.T) {
	l := newAdoptionLab(t, deployment.Setup{IP: deployment.OverIPv4, Build: deployment.FullBuild})
	l.Join(" --subnet "+l.lan+" --map 10.128.0.0/16", "")
	l.mustSet("+=")
	l.Plant.Run("nft", "insert rule inet filter forward ip saddr 10.1.0.10 oifname wan0 drop")
	clients := l.wantPath(false)
	device, program := clients[0], clients[1]

	l.Hub.Run("nft", "table inet block { chain input { type filter hook input priority 0; meta l4proto { tcp, udp } th dport 4747 drop; }; }")
	l.Hub.Sh("mosquitto_pub -h 127.0.0.1 -m held -t " + device.topic) // The site now owes the hub an answer.
	program.Publish("x", 1, false, "x")                               // The site notices the outage.
	program.WantClosed()
	l.Hub.Run("nft", "delete table inet block")
	device.Want("held")
	l.wantServed(device)
}
