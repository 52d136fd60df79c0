//go:build linux

package e2e

import (
	"testing"

	"sheaf/e2e/internal/lab/userhost"
)

// Two hosts that did not forward join their LANs. Each is also the other's neighbour on the uplink.
//
//	device 192.168.1.10 -- site 192.0.2.1 -- 192.0.2.2 hub -- 10.2.0.10 broker
func TestUplinkStaysOutOfTheLANs(t *testing.T) {
	plant, hub := installedGateways(t)
	plant.LAN = userhost.New(hub.Lab, "devices")
	hub.LAN = userhost.New(hub.Lab, "broker")
	addLAN(plant.Node, plant.LAN.Node, "192.168.1.1", "192.168.1.10")
	addLAN(hub.Node, hub.LAN.Node, "10.2.0.1", "10.2.0.10")
	for _, h := range []*userhost.Host{plant, hub} {
		h.Sh("nft flush ruleset; sysctl -w net.ipv4.ip_forward=0")
	}
	wantOnlyTunnel := func() {
		t.Helper()
		plant.LAN.Sh("ping -c 1 -w 60 10.2.0.10")
		hub.LAN.Sh("ping -c 1 -w 60 192.168.1.10")
		for h, lan := range map[*userhost.Host]string{plant: "192.168.1.10", hub: "10.2.0.10"} {
			h.WantOutput("sheaf doctor --verbose", "ok +forwarding +IPv4 is forwarded on sheaf0, lan0")
			h.WantOutput("ip route get "+lan+" from 192.0.2.9 iif wan0", "No route to host")
		}
	}

	hub.Sh("sheaf init --endpoint gw.example.net --subnet 10.2.0.0/24 --yes")
	hub.StartGateway("sheaf up")
	plant.Sh("sheaf join --yes " + printedToken.FindString(hub.Sh("sheaf invite plant --subnet 192.168.1.0/24")))
	plant.StartGateway("sheaf up")
	wantOnlyTunnel()

	// At a reboot, the LAN's interface may appear after the saved settings have been applied.
	hub.StopGateway()
	hub.Sysctl("net.ipv4.conf.lan0.forwarding=0")
	hub.StartGateway("sheaf up")
	wantOnlyTunnel()

	// A network manager resets the setting when it configures the interface.
	plant.Sh("sysctl -w net.ipv4.conf.lan0.forwarding=0; ip address add 172.20.0.1/24 dev lan0")
	wantOnlyTunnel()

	// The hub reaches a further LAN only once the site has agreed.
	plant.LAN.IP("address add 172.20.0.10/24 dev eth0")
	hub.Sh("sheaf peer add-subnet plant 172.20.0.0/24")
	hub.LAN.AwaitOutput("ping -c 1 -w 5 172.20.0.10", "filtered|Prohibited")
	plant.WantOutput("sheaf doctor", "the hub has added 172.20.0.0/24, which is not in its reach.*join --refresh")
	plant.WantOutput("sheaf join --refresh", "reach now also has 172.20.0.0/24.*The running gateway has the new reach")
	hub.LAN.Sh("ping -c 1 -w 60 172.20.0.10")
}
