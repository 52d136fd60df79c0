//go:build linux

package e2e

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
)

// A brokerLimit is something that MQTT 5 refuses, limits or repeats, and that MQTT 3.1.1 treats differently.
type brokerLimit struct {
	name string
	// central and site are lines for the brokers' files, and centralListener is one for the listener that the bridge uses.
	central, centralListener, site string
	out, in                        string // These replace the default flags of sheaf bridge.
	// up and down are arguments of mosquitto_pub for a message ahead of the others. It arrives unless it is dropped.
	up, down  string
	isDropped bool
	// idle is how long the bridge must first stay connected without messages.
	idle   time.Duration
	doctor string
}

const (
	largeMessage    = "-f /run/large"
	retainedMessage = "-r -m first"
	forCentre       = "warn +bridge [^\n]*too large for the central broker"
	forSite         = "warn +bridge [^\n]*too large for the site's broker"
)

var brokerLimits = []brokerLimit{
	{name: "central-payload", central: "message_size_limit 1000", up: largeMessage, isDropped: true, doctor: forCentre},
	{name: "central-packet", central: "max_packet_size 1000", up: largeMessage, isDropped: true, doctor: forCentre},
	{name: "site-payload", site: "message_size_limit 1000", down: largeMessage, isDropped: true, doctor: forSite},
	{name: "site-packet", site: "max_packet_size 1000", down: largeMessage, isDropped: true, doctor: forSite},
	{name: "central-inflight", central: "max_inflight_messages 1\nmax_keepalive 10", idle: 16 * time.Second},
	{name: "site-inflight", central: "max_inflight_messages 0", site: "max_inflight_messages 1"},
	{name: "central-retain", central: "retain_available false", up: retainedMessage},
	{name: "site-retain", site: "retain_available false", down: retainedMessage},
	{name: "central-qos1", centralListener: "max_qos 1\\nmax_topic_alias 0", up: "-q 2 -m first", down: "-q 2 -m first"},
	{name: "central-qos0", centralListener: "max_qos 0", doctor: "warn +bridge [^\n]*does not accept QoS 1"},
	{name: "shared", in: "--in '$share/sites/cmd/#'"},
	{name: "overlap", out: "--out 'site/+/overlap' --out '+/plant-7/+'", in: "--in 'cmd/+/overlap' --in 'cmd/plant-7/+'"},
	// That option is the default of mosquitto 2.1.
	{name: "duplicates", central: "allow_duplicate_messages true", out: "--out 'site/+/duplicates' --out '+/plant-7/+'", in: "--in 'cmd/+/duplicates' --in 'cmd/plant-7/+'"},
}

// TestBridgeUnderLimits requires that no limit of either broker stops or repeats the other messages, with each pair of releases.
func TestBridgeUnderLimits(t *testing.T) {
	forEachMosquitto(t, func(t *testing.T, site mosquittoRelease) {
		forEachMosquitto(t, func(t *testing.T, central mosquittoRelease) {
			s := newMixedSite(t, site, central)
			for _, h := range []*userhost.Host{s.plant, s.hub} {
				h.Sh("head -c 2000 /dev/zero >/run/large")
			}
			s.hub.Sh("cp /etc/mosquitto/conf.d/sheaf.conf /run/listeners")
			for _, limit := range brokerLimits {
				t.Log(limit.name)
				s.tryLimit(limit)
			}
		})
	})
}

// pingOften keeps a client within max_keepalive.
func pingOften(o *mqtt.ClientOptions) { o.SetKeepAlive(10 * time.Second) }

func (s *bridgedSite) tryLimit(l brokerLimit) {
	s.plant.StopMosquittoService()
	s.plant.Sh(fmt.Sprintf("echo '%s' >/etc/mosquitto/conf.d/a.conf", l.site))
	s.plant.StopGateway() // It forgets the previous limit.
	s.plant.StartGateway("sheaf up")
	s.hub.Sh(fmt.Sprintf("cd /etc/mosquitto/conf.d; echo '%s' >a.conf; sed 's/^listener .*10.99.0.1.*/&\\n%s/' /run/listeners >sheaf.conf", l.central, l.centralListener))
	s.hub.RestartMosquitto()
	s.plant.AwaitSplit("plant-7")
	s.install(cmp.Or(l.out, "--out '#'")+" "+cmp.Or(l.in, "--in 'cmd/plant-7/#'"), "(ok|warn) +bridge.*exit 0")
	if l.idle > 0 {
		state := s.central.Connect("state", pingOften)
		state.SubscribeTo(stateTopic)
		time.Sleep(l.idle)
		state.Want("1")
		state.Disconnect(1000)
	}
	for _, way := range []struct {
		sender, receiver userhost.BrokerAccess
		topic, first     string
	}{{s.local, s.central, "site/plant-7/" + l.name, l.up}, {s.central, s.local, "cmd/plant-7/" + l.name, l.down}} {
		receiver, want := way.receiver.Connect("receiver", pingOften), lab.Numbered(l.name, 50)
		receiver.SubscribeTo(way.topic)
		if way.first != "" {
			publish(way.sender, "-t "+way.topic+" "+way.first)
		}
		sender := way.sender.Connect("sender", pingOften)
		for _, payload := range want { // A broker may limit the test's own messages in flight.
			sender.Send(way.topic, 1, payload)
		}
		var got []string
		lab.Eventually(s.hub.Lab.T, userhost.CommandTimeout, func() string {
			got = append(got, receiver.Take()...)
			return lab.MissingUnless(slices.Contains(got, want[len(want)-1]), fmt.Sprintf("%s: got %q", way.topic, got))
		})
		// A new connection repeats a retained message.
		others := slices.DeleteFunc(slices.Clone(got), func(payload string) bool { return payload == "first" })
		if !slices.Equal(others, want) || (got[0] == "first") != (way.first != "" && !l.isDropped) {
			s.hub.Lab.T.Errorf("%s: got %q", way.topic, got)
		}
		receiver.Disconnect(1000)
		sender.Disconnect(1000)
	}
	s.plant.AwaitOutput("sheaf doctor", cmp.Or(l.doctor, "ok +bridge"))
}

// Devices publish on the topics of their commands. A retained command changes while the site's gateway is down.
func TestBridgeKeepsRepliesAndCommandsApart(t *testing.T) {
	forEachMosquitto(t, func(t *testing.T, release mosquittoRelease) {
		const valve, deleted, reply = "cmd/plant-7/valve", "cmd/plant-7/deleted", "cmd/plant-7/valve/reply"
		s := newBridgedSite(t, release)
		s.install("", "ok +bridge.*exit 0")
		for _, topic := range []string{valve, deleted} {
			publish(s.central, "-r -m old -t "+topic)
			awaitRetained(s.local, topic, "old")
		}
		centre, renamed := s.listen(reply), s.central.Connect("renamed", nil)
		renamed.SubscribeTo("sheaf/copy/cmd/#")
		publish(s.local, "-m live -t "+reply)
		publish(s.local, "-r -m retained -t "+reply)
		centre.Want("live", "retained")
		s.plant.AwaitOutput("sheaf doctor", "bridge .*its queue is empty")

		s.plant.StopMosquittoService()
		s.plant.RestartOffline(syscall.SIGKILL)
		s.plant.StopGateway()
		s.plant.Sh("service mosquitto start")
		s.plant.AwaitOutput("ss -ltn", ":1883 ")
		publish(s.central, "-r -m new -t "+valve)
		publish(s.central, "-r -n -t "+deleted)
		publish(s.local, "-r -m stored -t "+reply)
		s.plant.StartGateway("sheaf up")
		awaitRetained(s.local, valve, "new")
		s.plant.AwaitOutput("sheaf doctor", "bridge .*its queue is empty")
		for _, a := range []userhost.BrokerAccess{s.local, s.central} {
			a.Host.WantOutput(client("sub", a)+"-v -W 2 -t 'cmd/#' 2>/dev/null | sort", "^"+valve+" new\n"+reply+" stored\nexit")
		}
		if got := renamed.Take(); len(got) > 0 {
			t.Errorf("these messages were renamed: %s", strings.Join(got, ", "))
		}
	})
}
