//go:build linux

package e2e

import (
	"regexp"
	"testing"

	"sheaf/e2e/internal/lab/userhost"
)

// closedGateways returns two hosts with LANs that do not forward. Each is also the other's neighbour on the uplink.
//
//	device 192.168.1.10 -- site 192.0.2.1 -- 192.0.2.2 hub -- 10.2.0.10 broker
func closedGateways(t *testing.T) (plant, hub *userhost.Host) {
	plant, hub = installedGateways(t)
	plant.LAN = userhost.New(hub.Lab, "devices")
	hub.LAN = userhost.New(hub.Lab, "broker")
	addLAN(plant.Node, plant.LAN.Node, "192.168.1.1", "192.168.1.10")
	addLAN(hub.Node, hub.LAN.Node, "10.2.0.1", "10.2.0.10")
	for _, h := range []*userhost.Host{plant, hub} {
		h.Sh("nft flush ruleset; sysctl -w net.ipv4.ip_forward=0")
	}
	return plant, hub
}

// joinLANs sets up and starts both gateways, and returns what init has printed.
func joinLANs(plant, hub *userhost.Host) (printed string) {
	printed = hub.Sh("sheaf init --endpoint gw.example.net --subnet 10.2.0.0/24 --yes")
	hub.StartGateway("sheaf up")
	plant.Sh("sheaf join --yes " + printedToken.FindString(hub.Sh("sheaf invite plant --subnet 192.168.1.0/24")))
	plant.StartGateway("sheaf up")
	return printed
}

func TestUplinkStaysOutOfTheLANs(t *testing.T) {
	plant, hub := closedGateways(t)
	wantOnlyTunnel := func() {
		t.Helper()
		plant.LAN.Sh("ping -c 1 -w 60 10.2.0.10")
		hub.LAN.Sh("ping -c 1 -w 60 192.168.1.10")
		for h, lan := range map[*userhost.Host]string{plant: "192.168.1.10", hub: "10.2.0.10"} {
			h.WantOutput("sheaf doctor --verbose", "ok +forwarding +IPv4 is forwarded on sheaf0, lan0")
			h.WantOutput("ip route get "+lan+" from 192.0.2.9 iif wan0", "No route to host")
		}
	}

	joinLANs(plant, hub)
	wantOnlyTunnel()

	// At a reboot, the LAN's interface may appear after the saved settings have been applied.
	hub.StopGateway()
	hub.Sysctl("net.ipv4.conf.lan0.forwarding=0")
	hub.StartGateway("sheaf up")
	wantOnlyTunnel()

	// A network manager resets the setting when it configures the interface.
	plant.Sysctl("net.ipv4.conf.lan0.forwarding=0")
	wantOnlyTunnel()

	// The hub reaches a further LAN only once the site has agreed.
	plant.IP("address add 172.20.0.1/24 dev lan0")
	plant.LAN.IP("address add 172.20.0.10/24 dev eth0")
	hub.Sh("sheaf peer add-subnet plant 172.20.0.0/24")
	hub.LAN.AwaitOutput("ping -c 1 -w 5 172.20.0.10", "filtered|Prohibited")
	plant.WantOutput("sheaf doctor", "the hub has added 172.20.0.0/24, which is not in its reach.*join --refresh")
	plant.WantOutput("sheaf join --refresh", "reach now also has 172.20.0.0/24.*The running gateway has the new reach")
	hub.LAN.Sh("ping -c 1 -w 60 172.20.0.10")
}

func TestForwardingFollowsTheLANs(t *testing.T) {
	plant, hub := closedGateways(t)
	plant.IP("address del 192.168.1.1/24 dev lan0") // The LAN is unplugged during the set-up.
	joinLANs(plant, hub)
	plant.IP("address add 192.168.1.1/24 dev lan0")
	plant.LAN.Sh("ping -c 1 -w 60 10.2.0.10")

	hub.Sh(`ip link add br0 type bridge && ip address flush dev lan0 && ip link set lan0 master br0 &&
		ip address add 10.2.0.1/24 dev br0 && ip link set br0 up`)
	hub.LAN.IP("neighbour flush all")
	plant.LAN.Sh("ping -c 1 -w 60 10.2.0.10")

	// The uplink gets a lease in the LAN's network, while the LAN is unplugged again.
	plant.Sh("ip route replace default via 192.0.2.2 && ip address flush dev lan0 && ip address add 192.168.1.57/24 dev wan0")
	plant.AwaitOutput("sheaf status", "only wan0 leads to the LAN 192.168.1.0/24")
	plant.WantOutput("sysctl -n net.ipv4.conf.wan0.forwarding net.ipv4.conf.lan0.forwarding", "^0\n0\n")
}

func TestDockerIsInstalledLater(t *testing.T) {
	plant, hub := closedGateways(t)
	printed := joinLANs(plant, hub)

	// Docker does this if it finds the global setting off.
	hub.Sh("sysctl -w net.ipv4.ip_forward=1 && iptables -P FORWARD DROP")
	const blocked = "chain FORWARD of iptables -t filter drops the packets between 10.2.0.0/24 and sheaf0"
	hub.Gateway.AwaitOutput(blocked)
	hub.WantOutput("sheaf status", blocked)

	for _, rule := range regexp.MustCompile(`iptables -I .*`).FindAllString(printed, -1) {
		hub.Sh(rule)
	}
	plant.LAN.Sh("ping -c 1 -w 60 10.2.0.10")
	if faults := hub.Status().Faults; len(faults) > 0 {
		t.Errorf("with the printed rules, the hub still has the faults %q", faults)
	}
	hub.WantOutput("iptables -S FORWARD", `^-P FORWARD DROP\n(-A FORWARD [^\n]*-i (lan0|sheaf0) [^\n]*\n){2}exit 0`)
}
