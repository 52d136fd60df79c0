//go:build linux

package e2e

import (
	"fmt"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/deployment"
	"sheaf/e2e/internal/lab/userhost"
)

// followCloudPage follows one section of the guide, whose test message must arrive. It returns a
// subscriber in the cloud.
func followCloudPage(t *testing.T, section string, wantsCertificate bool) (*deployment.Lab, *lab.MQTTClient) {
	l := deployment.New(t, deployment.Setup{IP: deployment.OverIPv4})
	l.RequireProgram("sudo", "sudo")
	l.Cloud = deployment.StartCloudBroker(l.Hub.LAN, "8883", wantsCertificate)
	l.Cloud.PublishTo(l.Hub, "10.2.0.10")
	id := l.Cloud.Register("plant-7")
	l.Hub.Sh(fmt.Sprintf("cp %s device.pem.crt && cp %s private.pem.key", id.Certificate, id.Key))
	centre := l.Cloud.Application().Connect("centre", nil)
	centre.SubscribeTo("site/#")
	steps := instructions(pageSection(lab.RepositoryFile(t, "docs/cloud.md"), section))
	followSteps(t, map[string][]*userhost.Host{"the hub": {l.Hub}, "the site": {l.Plant}}, steps)
	centre.Want("hello")
	return l, centre
}

func TestCloudPageWithPassword(t *testing.T) { followCloudPage(t, "With a password", false) }

// The bridge finds the managed broker by itself, and forwards in both directions.
func TestCloudPageWithCertificateAndBridge(t *testing.T) {
	l, centre := followCloudPage(t, "With a certificate, as at AWS", true)
	l.Plant.Follow("sudo sheaf bridge --install")
	l.Plant.WantOutput("cat "+bridgeFile+" /etc/sheaf/sheaf.bridge", `bridge_max_packet_size 131072.*try_private false.*notifications false.*"max_inflight": 5,`)
	device := userhost.BrokerAccess{Host: l.Plant, From: "127.0.0.1", Broker: "127.0.0.1:1883", User: "device"}.Connect("sensor", nil)
	device.SubscribeTo("cmd/#")
	device.Send("site/plant-7/sensor", 1, "reading")
	centre.Want("reading")
	centre.Send("cmd/plant-7/valve", 1, "command")
	device.Want("command")

	local := userhost.BrokerAccess{Host: l.Plant, From: "127.0.0.1", Broker: "127.0.0.1:1883", User: "device"}
	restartWithRetainedMessages(local)
	publish(local, "-t site/plant-7/sensor -m restarted")
	centre.Want("restarted")

	// The mock hangs up on an UNSUBSCRIBE.
	l.Plant.WantOutput("sheaf bridge --install --in 'new/#'", "new session.*no longer receives cmd/plant-7/#.*ok +bridge.*exit 0")
	device = local.Connect("sensor", nil)
	device.SubscribeTo("+/+/valve")
	centre.Send("cmd/plant-7/valve", 1, "removed")
	centre.Send("new/plant-7/valve", 1, "added")
	device.Want("added")
}

// A broker need not be known as a managed one to hang up on MQTT 5.
func TestBridgeToABrokerWithoutMQTT5(t *testing.T) {
	l, centre := followCloudPage(t, "With a password", false)
	l.Cloud.KnowsBridges.Store(true)
	l.Plant.UseMosquittoService()
	l.Plant.Sh(`sed -i -z 's/"managed": \[[^]]*\]/"managed": []/' /etc/sheaf/sheaf.join; echo ` + userhost.BrokerPassword + " >/run/pw")
	l.Plant.WantOutput("sheaf bridge --install --user site --password-file /run/pw --device-password-file /run/pw", "does not accept MQTT 5.*ok +bridge.*exit 0")
	publish(userhost.BrokerAccess{Host: l.Plant, Broker: "127.0.0.1:1883", User: "device"}, "-t site/plant-7/sensor -m reading")
	centre.Want("reading")
}

// A broker that has a name but no TLS needs no route to the sites either.
func TestBrokerByNameWithoutTLS(t *testing.T) {
	l := deployment.New(t, deployment.Setup{IP: deployment.OverIPv4, Port: deployment.OtherPort})
	l.StartBroker(l.Hub.LAN)
	l.Hub.Sh("echo 10.2.0.10 broker.test >>/etc/hosts")
	l.Hub.Enrol("sheaf init --endpoint 192.0.2.2 --broker mqtt://broker.test:" + l.Port())
	l.Hub.StartGateway("sheaf up")
	l.Hub.Enrol("sheaf invite plant")
	l.Plant.Enrol("sheaf join TOKEN")
	l.Plant.StartGateway("sheaf up")
	l.Plant.Sh("mosquitto_pub -h 10.99.0.1 -q 1 -t x -m x")
	l.Hub.WantOutput("sheaf doctor", "ok +upstream[^\n]*not encrypted.*exit 0")
}
