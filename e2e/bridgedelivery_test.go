//go:build linux

package e2e

import (
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
)

const (
	bridgeFile = "/etc/mosquitto/conf.d/sheaf-bridge.conf"
	stateTopic = "sheaf/state/plant-7"
	// pastConnecting is how long the gateway attributes a message to the connection that has just begun.
	pastConnecting = 8 * time.Second
)

// A bridgedSite is the set-up of a new broker, ready for sheaf bridge. The central broker is on the hub.
type bridgedSite struct {
	plant, hub     *userhost.Host
	central, local userhost.BrokerAccess
}

func newBridgedSite(t *testing.T, release mosquittoRelease) *bridgedSite {
	return newMixedSite(t, release, release)
}

func newMixedSite(t *testing.T, site, central mosquittoRelease) *bridgedSite {
	lab.Parallel(t)
	return setUpBridgedSite(t, site, central)
}

func setUpBridgedSite(t *testing.T, site, central mosquittoRelease) *bridgedSite {
	plant, hub := installGateways(t)
	site.install(plant)
	central.install(hub)
	hub.RestartMosquitto()
	followNewBrokerPage(plant, hub)
	plant.UseMosquittoService()
	plant.Sh("echo " + userhost.BrokerPassword + " >/run/pw")
	return &bridgedSite{
		plant: plant, hub: hub,
		central: userhost.BrokerAccess{Host: hub, From: "127.0.0.1", Broker: "127.0.0.1:1883", User: "site"},
		local:   userhost.BrokerAccess{Host: plant, From: "127.0.0.1", Broker: "127.0.0.1:1883", User: "device"},
	}
}

func (s *bridgedSite) install(flags, want string) {
	s.hub.Lab.T.Helper()
	s.plant.WantOutput("sheaf bridge --install --user site --password-file /run/pw --device-password-file /run/pw "+flags, want)
}

// listen returns a subscriber at the central broker.
func (s *bridgedSite) listen(filter string) *lab.MQTTClient {
	centre := s.central.Connect("centre", nil)
	centre.SubscribeTo(filter)
	return centre
}

// publish publishes at QoS 1.
func publish(a userhost.BrokerAccess, arguments string) {
	a.Host.Sh(client("pub", a) + "-q 1 " + arguments)
}

// restartWithRetainedMessages restarts a site's broker that has an empty queue, and as many retained messages as may be in flight.
func restartWithRetainedMessages(local userhost.BrokerAccess) {
	local.Host.Sh("for i in $(seq 20); do " + client("pub", local) + "-q 1 -r -t state/$i -m on; done")
	local.Host.AwaitOutput("sheaf doctor", "bridge .*its queue is empty")
	local.Host.Sh("service mosquitto restart")
	local.Host.AwaitOutput("sheaf doctor", "bridge .*is connected")
}

// Debian's mosquitto 2.0.11 sends nothing after such a restart, unless the recipe prevents that.
func TestBridgeWithRetainedMessages(t *testing.T) {
	forEachMosquitto(t, func(t *testing.T, release mosquittoRelease) {
		s := newBridgedSite(t, release)
		centre := s.listen("site/n")
		s.install("", "ok +bridge.*exit 0")
		restartWithRetainedMessages(s.local)
		publish(s.local, "-t site/n -m after")
		centre.Want("after")
	})
}

// mosquitto 2.0 sends nothing behind a run of expired messages, unless the gateway prompts it.
func TestBridgeWithExpiredMessages(t *testing.T) {
	forEachMosquitto(t, func(t *testing.T, release mosquittoRelease) {
		s := newBridgedSite(t, release)
		centre := s.listen("site/n")
		s.install("", "ok +bridge.*exit 0")
		s.plant.StopGateway()
		for _, payload := range []string{"first", "second"} {
			s.plant.Sh("seq 3000 | " + client("pub", s.local) + "-q 1 -t site/n -l -D publish message-expiry-interval 1")
			publish(s.local, "-t site/n -m "+payload)
		}
		time.Sleep(pastExpiry)
		s.plant.StartGateway("sheaf up")
		centre.Want("first", "second")
	})
}

// stall restarts the site's broker with a bridge that connects, but sends nothing of its queue. Only some releases of
// mosquitto do that by themselves. The bridge therefore runs under another local identifier and without its outgoing
// filter, while the session of its own identifier collects the messages. The file is restored afterwards.
func (s *bridgedSite) stall() {
	const detach = `sed -i -e '0,/^local_clientid .*/s//&.detached/' -e '0,/^topic # out 1$/{//d}' `
	s.plant.AwaitOutput("sheaf doctor", "bridge .*its queue is empty")
	s.plant.Sh("cp " + bridgeFile + " /run/intact && " + detach + bridgeFile + " && service mosquitto restart")
	s.plant.AwaitOutput("sheaf doctor", "bridge .*is connected")
	s.plant.Sh("cp /run/intact " + bridgeFile)
}

// TestStalledBridgeShows stalls a bridge that passes through the gateway, and then one with version 1 of the recipe.
func TestStalledBridgeShows(t *testing.T) {
	forEachMosquitto(t, func(t *testing.T, release mosquittoRelease) {
		s := newBridgedSite(t, release)
		centre := s.listen("site/n")
		s.install("", "ok +bridge.*exit 0")
		s.stall()
		time.Sleep(pastConnecting)
		publish(s.local, "-t site/n -m first")
		s.plant.WantOutput("sheaf doctor", "FAIL +bridge [^\n]*(stalled|does not send).*exit 1")
		s.hub.AwaitOutput("sheaf doctor", "warn [^\n]*the bridge at plant-7 is stalled")
		s.hub.WantOutput("sheaf status", "the bridge at plant-7 is stalled")
		s.install("", "Restarted mosquitto.*ok +bridge.*exit 0")
		centre.Want("first")
		s.hub.AwaitOutput("sheaf doctor | grep -c 'the bridge at'", "^0")

		s.plant.AwaitOutput("sheaf doctor", "bridge .*its queue is empty")
		s.plant.Sh("rm /etc/sheaf/sheaf.bridge; cp e2e/testdata/bridge-0.5.0.conf " + bridgeFile)
		s.plant.Sh("service mosquitto restart")
		s.stall()
		publish(s.local, "-t site/n -m second")
		s.plant.AwaitOutput("sheaf doctor", "(?s)warn +mosquitto [^\n]*version 1 of the recipe.*FAIL +bridge [^\n]*stalled")
		s.plant.WantOutput("sheaf bridge --install", "ok +bridge.*exit 0")
		centre.Want("second")
	})
}

func TestBridgeOnAFullDisk(t *testing.T) {
	forEachMosquitto(t, func(t *testing.T, release mosquittoRelease) {
		s := newBridgedSite(t, release)
		centre := s.listen("site/n")
		s.plant.Sh("mount -t tmpfs -o size=1m disk /var/lib/mosquitto && chown mosquitto /var/lib/mosquitto")
		s.plant.Sh("echo autosave_interval 3600 >/etc/mosquitto/conf.d/a.conf") // mosquitto 2.1 crashes when a save fails.
		s.install("", "ok +bridge.*exit 0")
		s.plant.Sh("cat /dev/zero >/var/lib/mosquitto/other || true")
		s.plant.WantOutput("sheaf doctor", "FAIL +bridge [^\n]*disk of [^ ]* is full.*exit 1")
		s.plant.StopGateway()
		backlog := lab.Numbered("stored", 500)
		s.local.Connect("sensor", nil).Send("site/n", 1, backlog...)
		s.install("", "is unchanged.*FAIL +bridge [^\n]*cannot save.*exit 1")
		s.install("--in x", "cannot save[^\n]*nothing was changed.*exit 2")
		s.plant.StartGateway("sheaf up")
		centre.Want(backlog...)
		s.plant.WantOutput("rm /var/lib/mosquitto/other; sheaf doctor", "ok +bridge")
	})
}

// TestBridgeChangesAndLeaves removes a topic during an outage, and then the bridge.
func TestBridgeChangesAndLeaves(t *testing.T) { forEachMosquitto(t, testBridgeChangesAndLeaves) }

func testBridgeChangesAndLeaves(t *testing.T, release mosquittoRelease) {
	s := newBridgedSite(t, release)
	plant := s.plant
	s.install("--in 'fleet/#,old/#'", `receives fleet/#, old/#\..*exit 0`)
	for _, topic := range []string{"fleet/setpoint", "old/setpoint"} {
		publish(s.central, "-r -m old -t "+topic)
		awaitRetained(s.local, topic, "old")
	}
	s.install("--in 'fleet/#'", "no longer receives old/#.*ok +bridge.*exit 0")

	plant.StopGateway()
	publish(s.local, "-t site/n -m kept")
	publish(s.central, "-r -m new -t fleet/setpoint")
	publish(s.central, "-r -m new -t old/setpoint")
	centre := s.listen("site/n")
	s.install("--in 'cmd/#'", "removal of fleet/# is not finished.*exit 1")
	plant.WantOutput("sheaf bridge --remove", "1 undelivered message.*nothing was changed.*exit 2")
	plant.StartGateway("sheaf up")
	centre.Want("kept")
	wantOnlyCommands := func() {
		t.Helper()
		device := s.local.Connect("device", nil)
		defer device.Disconnect(1000)
		device.SubscribeTo("+/live")
		for _, topic := range []string{"fleet/live", "old/live", "cmd/live"} {
			publish(s.central, "-t "+topic+" -m "+topic)
		}
		device.Want("cmd/live")
	}
	plant.AwaitOutput("sheaf doctor", "(?s)warn +mosquitto [^\n]*not finished.*bridge [^\n]*is empty")
	wantOnlyCommands()
	s.install("", "no longer receives fleet/#.*ok +bridge.*exit 0")
	wantOnlyCommands()
	publish(s.local, "-t fleet/own -r -m own")
	awaitRetained(s.central, "fleet/own", "own")
	awaitRetained(s.central, "fleet/setpoint", "new")
	awaitRetained(s.central, "old/setpoint", "new")

	plant.AwaitOutput("sheaf doctor", "bridge .*its queue is empty")
	plant.WantOutput("sheaf bridge --remove", "Removed "+bridgeFile+".*exit 0")
	plant.WantOutput("sheaf bridge --remove", "There is no bridge.*exit 0")
	plant.WantOutput("ls /etc/sheaf | grep -c bridge; sheaf doctor | grep -c ' bridge '; mosquitto_pub -q 1 -t local -m x", "^0\n0\nexit 0")
	plant.StopMosquittoService()
	s.hub.RestartMosquitto()
	for _, h := range []*userhost.Host{plant, s.hub} {
		h.WantOutput("grep -a -c -e 'plant-7cmd/#' -e "+stateTopic+" /var/lib/mosquitto/mosquitto.db", "^0\n")
	}
	plant.WantOutput("grep -a -c 'local.plant-7#' /var/lib/mosquitto/mosquitto.db", "^0\n")
}

// A refused message shows. A refused state is left out, until the topic is permitted.
func TestBridgeUnderAccessRules(t *testing.T) {
	forEachMosquitto(t, func(t *testing.T, release mosquittoRelease) {
		s := newBridgedSite(t, release)
		s.hub.Sh(`printf 'user site\ntopic site/#\ntopic cmd/#\n' >/etc/mosquitto/acl; echo acl_file /etc/mosquitto/acl >/etc/mosquitto/conf.d/z.conf`)
		s.hub.RestartMosquitto()
		s.install("", "refuses "+stateTopic+".*ok +bridge.*exit 0")
		publish(s.local, "-t other/n -m x")
		s.plant.AwaitOutput("sheaf doctor", "warn +bridge .*refused a message")
		s.hub.Sh("echo 'topic sheaf/#' >>/etc/mosquitto/acl")
		s.hub.RestartMosquitto()
		s.plant.AwaitOutput("sheaf doctor", "ok +bridge")
		s.install("", "retains 1 on "+stateTopic+".*ok +bridge.*exit 0")
		awaitRetained(s.central, stateTopic, "1")
	})
}

func TestBridgeWhoseServiceReadsAnotherFile(t *testing.T) {
	s := newBridgedSite(t, "")
	s.plant.Sh(`printf 'listener 1883\nallow_anonymous true\n' >/run/generated.conf; sed -i 's|/etc/mosquitto/mosquitto.conf|/run/generated.conf|' /etc/init.d/mosquitto`)
	const finding = "FAIL +bridge +mosquitto runs with /run/generated.conf[^\n]*\n[^\n]*\n"
	s.install("", "Restarted mosquitto.\n\nChecking the bridge:\n"+finding+"exit 1")
	s.plant.WantOutput("sheaf doctor", finding)
}
