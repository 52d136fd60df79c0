package e2e

import (
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"sheaf/internal/testbed/lab"
	"sheaf/internal/testbed/lab/userhost"
)

const storedPage = "docs/store-and-forward.md"

// The page has the example's settings in a command, because not every installation has the example.
func TestStoredPageHasTheExample(t *testing.T) {
	settings := regexp.MustCompile(`(?m)^(#.*)?\n`).ReplaceAllString(lab.RepositoryFile(t, "examples/store-and-forward.conf"), "")
	if !strings.Contains(lab.RepositoryFile(t, storedPage), "<<EOF\n"+settings+"EOF\n") {
		t.Errorf("%s lacks these lines:\n%s", storedPage, settings)
	}
}

// setUpBridge follows the page as far as its test, whose steps it returns. As after the installation
// of a package, the site has no examples in its working directory. Its firewall is closed to the LAN.
func setUpBridge(t *testing.T, hosts map[string][]*userhost.Host) (test []instruction) {
	plant := hosts["the site"][0]
	plant.Sh("rm -r examples && nft insert rule inet filter input iifname lan0 ct state new drop")
	steps, rest := cutSteps(t, pagesInstructions(t, storedPage), "service mosquitto restart")
	followSteps(t, hosts, steps[:len(steps)-1])
	plant.RestartMosquitto()
	steps, test = cutSteps(t, rest, "nft insert")
	followSteps(t, hosts, steps)
	return test
}

func TestStoredPageNoticesARefusedBridge(t *testing.T) {
	hosts := operationsLab(t)
	central := hosts["the broker"][0]
	central.Run("nft", "table ip closed { chain in { type filter hook input priority 0; iifname eth0 tcp dport 1883 reject with tcp reset; }; }")
	test := setUpBridge(t, hosts)
	followSteps(t, hosts, test[:1])
	hosts[test[1].on][0].WantOutput(test[1].text, "Timed out.*exit [^0]")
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
	hello := central.Connect("hello", nil)
	hello.SubscribeTo("site/plant-7/hello")
	followSteps(t, hosts, setUpBridge(t, hosts))
	hello.Want("stored", "")
	centre := central.Connect("centre", nil)
	centre.SubscribeTo("site/+/sensor")
	readings := central.LeaveSession("site/plant-7/meter")
	commands := local.LeaveSession("cmd/plant-7/valve")

	l.WAN.IP("link set to-near nomaster")
	backlog := lab.Numbered("stored", 1200)
	events := []func(){
		func() {},
		plant.RestartMosquitto,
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
