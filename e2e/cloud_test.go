package e2e

import (
	"fmt"
	"net/netip"
	"testing"
)

// followCloudPage follows one section of the guide, whose test message must arrive. It returns a
// subscriber in the cloud.
func followCloudPage(t *testing.T, section string, wantsCertificate bool) (*setupLab, *pahoClient) {
	l := newSetupLab(t, ordinarySetup{ip: overIPv4})
	l.program("sudo", "sudo")
	l.cloud = startCloudBroker(l.hub.lan, "8883", wantsCertificate)
	l.cloud.publishTo(l.hub, "10.2.0.10")
	id := l.cloud.register("plant-7")
	l.hub.sh(fmt.Sprintf("cp %s device.pem.crt && cp %s private.pem.key", id.certificate, id.key))
	centre := l.cloud.application().connect("centre", nil)
	centre.subscribe("site/#")
	steps := instructions(pageSection(repositoryFile(t, "docs/cloud.md"), section))
	followSteps(t, map[string][]*freshHost{"the hub": {l.hub}, "the site": {l.plant}}, steps)
	centre.want("hello")
	return l, centre
}

func TestCloudPageWithPassword(t *testing.T) { followCloudPage(t, "With a password", false) }

// The example bridge forwards in both directions, with the one line that the guide adds.
func TestCloudPageWithCertificateAndBridge(t *testing.T) {
	l, centre := followCloudPage(t, "With a certificate, as at AWS", true)
	config := "user root\nlistener 1883 127.0.0.1\nallow_anonymous true\n" + exampleBridge(t, netip.MustParseAddrPort("10.99.0.1:1883")) + "\ntry_private false"
	bridge := l.plant.begin("cat >/run/bridge.conf <<'EOF'\n" + config + "\nEOF\nexec mosquitto -c /run/bridge.conf")
	l.plant.await(bridge, "running")
	device := brokerAccess{host: l.plant, from: "127.0.0.1", broker: "127.0.0.1:1883"}.connect("sensor", nil)
	device.subscribe("cmd/#")
	device.publish("site/plant-7/sensor", 1, "reading")
	centre.want("reading")
	centre.publish("cmd/plant-7/valve", 1, "command")
	device.want("command")
}

// A broker that has a name but no TLS needs no route to the sites either.
func TestBrokerByNameWithoutTLS(t *testing.T) {
	l := newSetupLab(t, ordinarySetup{ip: overIPv4, port: otherPort})
	l.startBroker(l.hub.lan)
	l.hub.sh("echo 10.2.0.10 broker.test >>/etc/hosts")
	l.hub.enrol("sheaf init --endpoint 192.0.2.2 --broker mqtt://broker.test:" + l.port())
	l.hub.startGateway("sheaf up")
	l.hub.enrol("sheaf invite plant")
	l.plant.enrol("sheaf join TOKEN")
	l.plant.startGateway("sheaf up")
	l.plant.sh("mosquitto_pub -h 10.99.0.1 -q 1 -t x -m x")
	l.hub.wantOutput("sheaf doctor", "ok +upstream[^\n]*not encrypted.*exit 0")
}
