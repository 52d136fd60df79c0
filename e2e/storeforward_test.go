//go:build linux

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
)

const storedPage = "docs/store-and-forward.md"

// setUpBridge follows the page. The site's firewall is closed to the LAN.
func setUpBridge(t *testing.T, hosts map[string][]*userhost.Host) {
	hosts["the site"][0].Sh("nft insert rule inet filter input iifname lan0 ct state new drop")
	followSteps(t, hosts, pagesInstructions(t, storedPage))
}

// TestBridgeFaults sets up the bridge as a script would, after the set-up of a new broker. No mistake
// on the way may go unnoticed, stop the site's broker, or lose a message that it has acknowledged.
func TestBridgeFaults(t *testing.T) { forEachMosquitto(t, testBridgeFaults) }

func testBridgeFaults(t *testing.T, release mosquittoRelease) {
	plant, hub := installedGateways(t)
	release.install(plant)
	hub.RestartMosquitto()
	followNewBrokerPage(plant, hub)
	plant.UseMosquittoService()
	central := userhost.BrokerAccess{Host: hub, From: "127.0.0.1", Broker: "127.0.0.1:1883", User: "site"}
	local := userhost.BrokerAccess{Host: plant, From: "127.0.0.1", Broker: "127.0.0.1:1883", User: "device"}
	centre, commands := central.Connect("centre", nil), central.Connect("commands", nil)
	centre.SubscribeTo("any/#")
	commands.SubscribeTo("cmd/#")
	publish := func(payloads ...string) {
		device := local.Connect("sensor", nil)
		defer device.Disconnect(1000)
		device.Send("any/topic", 1, payloads...)
	}
	install := func(password, want string) {
		t.Helper()
		plant.WantOutput(fmt.Sprintf(`printf '%s\r\n' >/run/devices; printf '%s\n' >/run/central; `, userhost.BrokerPassword, password)+
			"sheaf bridge --install --user site --password-file /run/central --device-password-file /run/devices --max-size 100kB", want)
	}
	hub.WantOutput("sheaf bridge", "configuration of a hub.*exit 2")

	install("wrong", "FAIL +bridge +plant-7 to 10.99.0.1:1883 is not connected[^\n]*authori[sz]ed.*exit 1")
	publish("while refused")
	plant.WantOutput("sheaf doctor", "FAIL +bridge .*exit 1")
	install(`\357\277\277`, "runs with its earlier files again.*exit 2") // mosquitto does not start with U+FFFF in a value.
	publish("after a failed restart")
	install(userhost.BrokerPassword, "Restarted mosquitto.*ok +bridge.*exit 0")
	centre.Want("while refused", "after a failed restart")
	install(userhost.BrokerPassword, "^[^\n]*(warning[^\n]*\n[^\n]*)?is unchanged.*ok +bridge.*exit 0")
	plant.WantOutput("sheaf doctor", "ok +bridge")

	// These are more than mosquitto keeps in flight.
	publish(append(slices.Repeat([]string{strings.Repeat("x", 100_000)}, 25), "after large ones")...)
	centre.Want("after large ones")

	// The site's copy of a retained command must not come back, and must not replace a newer one.
	const retain = "mosquitto_pub -u site -P " + userhost.BrokerPassword + " -q 1 -r -t cmd/plant-7/valve -m "
	hub.Sh(retain + "old")
	plant.WantOutput("mosquitto_sub -u device -P "+userhost.BrokerPassword+" -C 1 -W 60 -t cmd/plant-7/valve", "^old\n")
	plant.StopMosquittoService()
	plant.AwaitOutput("sheaf doctor", "FAIL +bridge .*mosquitto is not running")
	hub.Sh(retain + "new")
	plant.WantOutput("sheaf bridge --install", "ok +bridge.*exit 0")
	publish("after the commands")
	centre.Want("after the commands")
	commands.Want("old", "new")

	// Either a reload keeps the queue through the next outage, or doctor warns.
	if strings.Contains(plant.Sh("sheaf doctor || true"), "deletes the queue of a bridge") {
		plant.WantOutput("mosquitto -h", `version 2\.[1-9]`)
		return
	}
	plant.Sh("service mosquitto reload")
	hub.StopGateway()
	plant.AwaitOutput("sheaf doctor", "(?s)FAIL +peer.*start with: hub is down")
	plant.WantOutput("sheaf doctor", "skip +bridge [^\n]*waits for the tunnel")
	publish("after a reload")
	hub.StartGateway("sheaf up")
	if got := centre.TakeAtLeast(1, userhost.CommandTimeout); !slices.Contains(got, "after a reload") {
		t.Errorf("after a reload and an outage, the centre got %q", got)
	}
}

// TestStoreAndForward follows the guide. It then publishes at every QoS during an outage in which both
// gateways and the site's broker restart, and the site's gateway also crashes.
func TestStoreAndForward(t *testing.T) { forEachMosquitto(t, testStoreAndForward) }

func testStoreAndForward(t *testing.T, release mosquittoRelease) {
	hosts := operationsLab(t)
	hub, plant := hosts["the hub"][0], hosts["the site"][0]
	l := hub.Lab
	release.install(plant)
	central := userhost.BrokerAccess{Host: hub.LAN, From: "10.2.0.10", Broker: "10.2.0.10:1883", User: ""}
	local := userhost.BrokerAccess{Host: plant.LAN, From: "10.1.0.10", Broker: "10.1.0.1:1883", User: "device"}
	setUpBridge(t, hosts)
	centre := central.Connect("centre", nil)
	centre.SubscribeTo("site/+/sensor")
	readings := central.LeaveSession("site/plant-7/meter")
	commands := local.LeaveSession("cmd/plant-7/valve")

	l.WAN.IP("link set to-near nomaster")
	backlog := lab.Numbered("stored", 1200)
	events := []func(){
		func() {},
		func() {
			plant.Sh("service mosquitto restart")
			plant.AwaitOutput("ss -ltn", ":1883 ")
		},
		func() { plant.RestartOffline(syscall.SIGKILL) },
		func() { hub.RestartOffline(syscall.SIGINT) },
	}
	for i, part := range slices.Collect(slices.Chunk(backlog, len(backlog)/len(events))) {
		events[i]()
		device := local.Connect("sensor", nil)
		for few := range slices.Chunk(part, 4) {
			device.Send("site/plant-7/status", 0, "ok")
			device.Send("site/plant-7/sensor", 1, few...)
		}
		device.Disconnect(1000)
	}
	local.SendEveryKind(readings.Topic)
	central.SendEveryKind(commands.Topic)
	if early := centre.Take(); len(early) > 0 {
		t.Fatalf("%d messages have crossed during the outage", len(early))
	}
	before := l.SentBytes()
	l.WAN.IP("link set to-near master br0")
	got := centre.TakeAtLeast(len(backlog), userhost.CommandTimeout) // The bridge needs a keepalive and a pause to connect again.
	if !slices.Equal(got, backlog) {
		t.Errorf("the %d messages that have arrived are not those that were sent, in order", len(got))
	}

	// This includes the tunnel's handshake. A PUBLISH packet alone has about 57 bytes.
	each := float64(l.SentBytes()-before) / float64(len(backlog))
	t.Logf("the backlog cost %.1f bytes for each message", each)
	if s := plant.Status().Peers[0].Split; s == nil || s.Connections != 1 || each > 40 {
		t.Errorf("%.1f bytes for each message, and split mode has %+v", each, s)
	}
	readings.WantBridged()
	commands.WantBridged()
}
