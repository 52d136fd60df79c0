package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"

	mqtt "github.com/eclipse/paho.mqtt.golang"
)

// TestStoreAndForward follows the guide. It then publishes during an outage in which both gateways and
// the site's broker restart, and the site's gateway also crashes.
func TestStoreAndForward(t *testing.T) {
	hosts := operationsLab(t)
	hub, plant := hosts["the hub"][0], hosts["the site"][0]
	l := hub.lab
	centre := hub.lan.paho("centre", netip.MustParseAddr("10.2.0.10"), netip.MustParseAddrPort("10.2.0.10:1883"), nil)
	centre.subscribe("site/#")

	steps, hello := cutSteps(t, pagesInstructions(t, "docs/store-and-forward.md"), "service mosquitto restart")
	followSteps(t, hosts, steps[:len(steps)-1])
	plant.restartBridge()
	followSteps(t, hosts, hello)
	centre.want("stored")

	l.wan.ip("link set to-near nomaster")
	backlog := numbered("stored", 1200)
	events := []func(){
		func() {},
		plant.restartBridge,
		func() { plant.restartOffline(syscall.SIGKILL) },
		func() { hub.restartOffline(syscall.SIGINT) },
	}
	for i, part := range slices.Collect(slices.Chunk(backlog, len(backlog)/len(events))) {
		events[i]()
		device := plant.lan.paho("sensor", netip.MustParseAddr("10.1.0.10"), netip.MustParseAddrPort("10.1.0.1:1883"),
			func(o *mqtt.ClientOptions) { o.SetUsername("device").SetPassword(brokerPassword) })
		device.publish("site/plant-7/sensor", 1, part...)
		device.Disconnect(1000)
	}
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
}

// restartBridge runs mosquitto with the host's own configuration, which admits no anonymous client.
func (h *freshHost) restartBridge() {
	if h.broker != nil {
		h.finish(h.broker, true)
	}
	h.broker = h.begin("install -d -o mosquitto /run/mosquitto /var/log/mosquitto /var/lib/mosquitto && exec mosquitto -c /etc/mosquitto/mosquitto.conf")
	eventually(h.lab.t, hangGuard, func() string {
		return missingUnless(strings.Contains(h.run("ss", "-Hltn"), ":1883"), "mosquitto does not listen: "+h.broker.log.String())
	})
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
