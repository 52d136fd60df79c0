package e2e

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
)

const storedPage = "docs/store-and-forward.md"

// The page has the example's settings in a command, because not every installation has the example.
func TestStoredPageHasTheExample(t *testing.T) {
	settings := regexp.MustCompile(`(?m)^(#.*)?\n`).ReplaceAllString(repositoryFile(t, "examples/store-and-forward.conf"), "")
	if !strings.Contains(repositoryFile(t, storedPage), "<<EOF\n"+settings+"EOF\n") {
		t.Errorf("%s lacks these lines:\n%s", storedPage, settings)
	}
}

// setUpBridge follows the page as far as its test, whose steps it returns. As after the installation
// of a package, the site has no examples in its working directory. Its firewall is closed to the LAN.
func setUpBridge(t *testing.T, hosts map[string][]*freshHost) (test []instruction) {
	plant := hosts["the site"][0]
	plant.sh("rm -r examples && nft insert rule inet filter input iifname lan0 ct state new drop")
	steps, rest := cutSteps(t, pagesInstructions(t, storedPage), "service mosquitto restart")
	followSteps(t, hosts, steps[:len(steps)-1])
	plant.restartMosquitto()
	steps, test = cutSteps(t, rest, "nft insert")
	followSteps(t, hosts, steps)
	return test
}

func TestStoredPageNoticesARefusedBridge(t *testing.T) {
	hosts := operationsLab(t)
	central := hosts["the broker"][0]
	central.run("nft", "table ip closed { chain in { type filter hook input priority 0; iifname eth0 tcp dport 1883 reject with tcp reset; }; }")
	test := setUpBridge(t, hosts)
	followSteps(t, hosts, test[:1])
	hosts[test[1].on][0].wantOutput(test[1].text, "Timed out.*exit [^0]")
}

// TestStoreAndForward follows the guide. It then publishes at every QoS during an outage in which both
// gateways and the site's broker restart, and the site's gateway also crashes.
func TestStoreAndForward(t *testing.T) { forEachMosquitto(t, testStoreAndForward) }

func testStoreAndForward(t *testing.T, release mosquittoRelease) {
	hosts := operationsLab(t)
	hub, plant := hosts["the hub"][0], hosts["the site"][0]
	l := hub.lab
	release.install(plant)
	central := brokerAccess{hub.lan, "10.2.0.10", "10.2.0.10:1883", ""}
	local := brokerAccess{plant.lan, "10.1.0.10", "10.1.0.1:1883", "device"}
	hello := central.connect("hello", nil)
	hello.subscribe("site/plant-7/hello")
	followSteps(t, hosts, setUpBridge(t, hosts))
	hello.want("stored", "")
	centre := central.connect("centre", nil)
	centre.subscribe("site/+/sensor")
	readings := central.leaveSession("site/plant-7/meter")
	commands := local.leaveSession("cmd/plant-7/valve")

	l.wan.ip("link set to-near nomaster")
	backlog := numbered("stored", 1200)
	events := []func(){
		func() {},
		plant.restartMosquitto,
		func() { plant.restartOffline(syscall.SIGKILL) },
		func() { hub.restartOffline(syscall.SIGINT) },
	}
	for i, part := range slices.Collect(slices.Chunk(backlog, len(backlog)/len(events))) {
		events[i]()
		device := local.connect("sensor", nil)
		for few := range slices.Chunk(part, 4) {
			device.publish("site/plant-7/status", 0, "ok")
			device.publish("site/plant-7/sensor", 1, few...)
		}
		device.Disconnect(1000)
	}
	local.sendEveryKind(readings.topic)
	central.sendEveryKind(commands.topic)
	if early := centre.take(); len(early) > 0 {
		t.Fatalf("%d messages have crossed during the outage", len(early))
	}
	before := l.sentBytes()
	l.wan.ip("link set to-near master br0")
	var got []string
	eventually(t, pagesPatience, func() string { // The bridge needs a keepalive and a pause to connect again.
		got = append(got, centre.take()...)
		return missingUnless(len(got) >= len(backlog), fmt.Sprintf("%d of %d messages have arrived", len(got), len(backlog)))
	})
	if !slices.Equal(got, backlog) {
		t.Errorf("the %d messages that have arrived are not those that were sent, in order", len(got))
	}

	// This includes the tunnel's handshake. A PUBLISH packet alone has about 57 bytes.
	each := float64(l.sentBytes()-before) / float64(len(backlog))
	t.Logf("the backlog cost %.1f bytes for each message", each)
	if s := plant.status().Peers[0].Split; s == nil || s.Connections != 1 || each > 40 {
		t.Errorf("%.1f bytes for each message, and split mode has %+v", each, s)
	}
	readings.wantBridged()
	commands.wantBridged()
}

// restartOffline ends the gateway with a signal and starts it again, without waiting for its peer.
func (h *freshHost) restartOffline(signal syscall.Signal) {
	h.lab.orFatal(syscall.Kill(-h.gateway.cmd.Process.Pid, signal))
	<-h.gateway.done
	h.gateway = h.begin("exec sheaf up")
	h.await(h.gateway, "sheaf is up")
}

// exampleBridge returns the example's bridge, for the broker and the topics of TestBenchSites.
func exampleBridge(t *testing.T, broker netip.AddrPort) string {
	_, bridge, _ := strings.Cut(repositoryFile(t, "examples/store-and-forward.conf"), "\nconnection ")
	return "connection " + strings.NewReplacer("10.2.0.10:1883", broker.String(), "cmd/plant-7/#", "cmd/#").Replace(bridge) + "topic spBv1.0/# out 1"
}
