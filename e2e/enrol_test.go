//go:build linux

package e2e

import (
	"net/netip"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
)

// enrolLab returns gateways with closed firewalls and no configuration, on a poor cellular link
// that blocks one protocol.
func enrolLab(t *testing.T, blocked string) (branch, hub *userhost.Host) {
	lab.Parallel(t)
	l := lab.New(t, 0)
	branch = guideNetwork(l)["the site"][0]
	for _, h := range []*userhost.Host{branch, branch.Peer} {
		h.DisableOffloads("wan0")
		h.Sh("install " + lab.Sheaf(t) + " /usr/bin/sheaf")
	}
	branch.Run("nft", "table inet operator { chain out { type filter hook output priority 0; "+blocked+" dport 4747 drop; }; }")
	t.Cleanup(l.Relay(lab.Link{Delay: 100 * time.Millisecond, Loss: 0.02, Rate: 128_000, Backlog: 2 * time.Second}))
	return branch, branch.Peer
}

const echoMessage = "mosquitto_rr -W 60 -q 1 -t hello -e hello -m returned -h "

func TestEnrolBroker(t *testing.T) {
	branch, hub := enrolLab(t, "tcp")
	(&lab.Site{LAN: hub.Node, Host4: netip.IPv4Unspecified(), Host6: netip.IPv6Loopback()}).StartMosquitto("listener 1884")
	hub.Enrol("sheaf init --broker")
	hub.StartGateway("sheaf up")
	hub.Enrol("sheaf invite plant")
	branch.Enrol("echo TOKEN | fold -w 60 | sheaf join -")
	branch.StartGateway("sheaf up")
	branch.WantOutput(echoMessage+"10.99.0.1", "returned")
	branch.WantOutput("timeout 2 "+echoMessage+"10.99.0.1 -p 1884", "exit [^0]")

	join := "sheaf join " + hub.Token
	branch.WantOutput(join, "unchanged.*10.99.0.1:1883 accepts.*exit 0")
	branch.WantOutput("sheaf join --refresh", "The gateway is running. Reload it.*exit 0")
	branch.WantOutput("sheaf join --refresh --yes", "The gateway keeps running.*1883 accepts.*exit 0")
	branch.WantOutput(join+" -c /etc/second/sheaf.toml", "has been used.*exit 2")
	hub.Sh("rm /var/lib/sheaf/peers/plant.toml")
	hub.Gateway.AwaitOutput("peer removed")
	branch.WantOutput(join, "was removed.*exit 2")
}

func TestEnrolStockMosquitto(t *testing.T) {
	branch, hub := installedGateways(t)
	hub.RestartMosquitto()
	hub.Sh("sheaf init --broker")
	hub.WantOutput("sheaf doctor", "FAIL +broker.*listener 1883 10.99.0.1")
	hub.Enrol("sheaf init --broker")

	// After a reboot, only the saved settings apply, and the broker starts before the gateway.
	hub.Sh("sysctl -w net.ipv4.ip_nonlocal_bind=0 && sysctl -e -p /etc/sysctl.d/90-sheaf.conf")
	hub.RestartMosquitto()
	hub.StartGateway("sheaf up")
	hub.Enrol("sheaf invite plant")
	branch.Enrol("sheaf join TOKEN")
	branch.StartGateway("sheaf up")
	hub.StartGateway("sheaf up") // The listener outlasts the interface.
	branch.WantOutput(echoMessage+"10.99.0.1 -u site -P "+userhost.BrokerPassword, "returned")
	branch.WantOutput(echoMessage+"10.99.0.1", "(?i)not authori[sz]ed")
	branch.WantOutput(echoMessage+"192.0.2.2 -u site -P "+userhost.BrokerPassword, "Connection refused")
	hub.WantOutput("sheaf doctor", "ok +broker")
}

func TestEnrolLANs(t *testing.T) {
	branch, hub := enrolLab(t, "udp")
	hub.Enrol("sheaf init --subnet 10.2.0.0/24 --endpoint gw.example.net")
	hub.Enrol("sheaf invite pump --uses 2 --subnet 10.1.0.0/16 --map 10.128.0.0/15")
	hub.StartGateway("sheaf up")
	branch.Enrol("sheaf join TOKEN --yes")
	hub.StartGateway("sheaf up") // The peer survives a restart.
	branch.StartGateway("sheaf up")
	branch.LAN.WantOutput(echoMessage+"10.2.0.10", "returned")
	branch.WantOutput(echoMessage+"10.2.0.10", "returned")
	hub.LAN.Sh("ping -c 1 -w 60 10.128.0.10")
	// The printed rules keep other networks out of the tunnel, even with a source address of the LAN.
	branch.Run("nft", "table inet seen { chain after { type filter hook postrouting priority 0; iifname wan0 oifname sheaf0 counter; }; }")
	hub.Sh("ip address add 10.1.0.77 dev lo; ip route add 10.2.0.99 via 192.0.2.1; ping -c 3 -w 3 10.2.0.99; ping -c 3 -w 3 -I 10.1.0.77 10.2.0.99; true")
	branch.WantOutput("nft list table inet seen", "packets 0 ")
	hub.WantOutput("sheaf invite --list", "pump .* 1 of 2")
}
