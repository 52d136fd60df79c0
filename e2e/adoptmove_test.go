//go:build linux

package e2e

import (
	"fmt"
	"net/netip"
	"regexp"
	"testing"

	"sheaf/e2e/internal/lab/deployment"
)

// awaitGoneAtBroker waits until the broker has noticed the end of the clients' connections.
func (l *adoptionLab) awaitGoneAtBroker(clients []subscriber) {
	l.T.Helper()
	for _, c := range clients {
		l.Hub.AwaitOutput(fmt.Sprintf("ss -Htn state established dst '[%v]' dport = :%s | wc -l", l.uplink, l.publicPort(c)), "^0\n")
	}
}

// publicPort returns the port from which the broker has seen a client connect.
func (l *adoptionLab) publicPort(c subscriber) string {
	return regexp.MustCompile(`:(\d+) as ` + c.topic + " ").FindStringSubmatch(l.broker.Log.String())[1]
}

// TestMovedDevicesLeaveNothingAtTheBroker moves idle clients into the tunnel, by an adoption and by a restart. They do
// not connect again, so only the site's reset can end their connections at the broker.
func TestMovedDevicesLeaveNothingAtTheBroker(t *testing.T) {
	for _, setup := range []deployment.Setup{
		{IP: deployment.OverIPv4, Build: deployment.FullBuild},
		{IP: deployment.OverIPv6, Build: deployment.SlimBuild},
	} {
		t.Run(fmt.Sprintf("%s,%s", setup.IP, setup.Build), func(t *testing.T) {
			l := newAdoptionLab(t, setup)
			l.Join(" --subnet "+l.lan, "")
			l.Hub.Run("nft", `table inet watch { counter private {}; chain c { type filter hook prerouting priority -300;
				iifname wan0 ip saddr 10.0.0.0/8 counter name private; iifname wan0 ip6 saddr fd00:1::/64 counter name private; }; }`)
			bystanders := []subscriber{l.subscribe(l.Plant.LAN, l.device, l.otherPort), l.subscribe(l.Plant.LAN, l.outsider, l.server)}

			l.T.Log("adoption")
			clients := l.wantPath(true)
			l.awaitIdleClients()
			l.mustSet("+=")
			l.wantReset(clients)
			l.awaitGoneAtBroker(clients)

			l.T.Log("restart")
			l.Plant.StopGateway()
			clients = l.wantPath(true)
			l.awaitIdleClients()
			l.Plant.StartGateway("exec sheaf up")
			l.wantReset(clients)
			l.awaitGoneAtBroker(clients)

			l.T.Log("a device sleeps through two starts, so the kernel lists its connection without NAT")
			l.Plant.StopGateway()
			sleeper := l.subscribe(l.Plant.LAN, l.device, l.server)
			l.awaitIdleClients()
			l.Plant.LAN.Run("nft", fmt.Sprintf("table inet nap { chain c { type filter hook input priority 0; tcp dport %d drop; }; }", netip.MustParseAddrPort(sleeper.Local.String()).Port()))
			l.Plant.StartGateway("exec sheaf up")
			l.Plant.AwaitOutput("sheaf status", "uses the tunnel")
			l.Plant.StopGateway()
			l.Plant.LAN.Run("nft", "delete table inet nap")
			l.Plant.StartGateway("exec sheaf up")
			sleeper.WantClosed()

			l.wantServed(bystanders...)
			l.Hub.WantOutput("nft list counter inet watch private", "packets 0 ")
		})
	}
}
