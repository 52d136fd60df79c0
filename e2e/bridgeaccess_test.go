//go:build linux

package e2e

import (
	"testing"

	"sheaf/e2e/internal/lab/userhost"
)

// listenAsNobody runs a broker of another user on the bridge's port, and prints whether a client gets through to it.
const listenAsNobody = `: >/run/other.log
setpriv --reuid 65534 --regid 65534 --clear-groups mosquitto -p 18830 >/run/other.log 2>&1 & other=$!
until grep -q running /run/other.log; do sleep 0.1; done
timeout 3 bash -c '</dev/tcp/127.0.0.1/18830' && echo reached || echo blocked
kill $other; wait $other`

func TestBridgeTalksOnlyToTheGateway(t *testing.T) {
	forEachMosquitto(t, func(t *testing.T, release mosquittoRelease) {
		s := newBridgedSite(t, release)
		plant := s.plant
		centre := s.listen("site/#")
		s.install("", "ok +bridge.*exit 0")

		// Without the table, the host is like one whose bridge is older than the reservation.
		const deleteTable = "nft delete table ip sheaf-port-18830"
		plant.StopGateway()
		plant.Sh(deleteTable)
		plant.WantOutput("sheaf doctor", "another user could listen on 127.0.0.1:18830")
		plant.StartGateway("exec sheaf up")
		plant.Sh(deleteTable)
		plant.AwaitOutput("nft list tables", "sheaf-port-18830")
		plant.StopGateway()
		publish(s.local, "-t site/a -m stored")
		plant.WantOutput(listenAsNobody, "blocked")

		// After a reboot, the port is reserved before the gateway starts.
		plant.Sh(deleteTable + " && sheaf up --refuse")
		plant.WantOutput(listenAsNobody, "blocked")
		plant.StartGateway("exec sheaf up")
		centre.Want("stored")

		plant.WantOutput("sheaf bridge --remove --yes", "Removed.*exit 0")
		plant.WantOutput(listenAsNobody, "reached")
	})
}

func TestBridgeListenerStartsBeforeItsLAN(t *testing.T) {
	forEachMosquitto(t, func(t *testing.T, release mosquittoRelease) {
		s := newBridgedSite(t, release)
		plant := s.plant
		plant.LAN = userhost.New(plant.Lab, "devices")
		addLAN(plant.Node, plant.LAN.Node, "192.168.1.1", "192.168.1.10")
		s.install("", "port 1883 of 127.0.0.1, (::1, )?192.168.1.1, as.*ok +bridge.*exit 0")
		s.hub.WantOutput("mosquitto_pub -h 192.0.2.1 -t a -m b", "Connection refused")

		plant.StopMosquittoService()
		plant.Sh("ip address flush dev lan0 && sysctl net.ipv4.ip_nonlocal_bind=0 && sysctl -p /etc/sysctl.d/90-sheaf.conf")
		plant.WantOutput("sheaf bridge --install", "ok +bridge.*exit 0")
		plant.IP("address add 192.168.1.1/24 dev lan0")
		centre := s.listen("site/#")
		publish(userhost.BrokerAccess{Host: plant.LAN, From: "192.168.1.10", Broker: "192.168.1.1:1883", User: "device"},
			"-t site/a -m early")
		centre.Want("early")
	})
}
