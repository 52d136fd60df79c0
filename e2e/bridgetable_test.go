//go:build linux

package e2e

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
)

// This file sends everything that MQTT offers through the tunnel alone and through the bridge, in both directions,
// while each part in turn is down. A sender that cannot connect sends when the part is back.
//
//	device ------------------------ site ~~~ hub --- central broker --- centre
//	device --- mosquitto (bridge) --'

// An mqttFeature is a row of the table.
type mqttFeature struct {
	name string
	// publish holds the arguments of mosquitto_pub. If it is empty, the message is a will.
	publish string
	prefix  string // prefix comes before the topic.
	// arrives is what the receiver prints in featureFormat, or "" for nothing.
	arrives string
	// needsListener means that no broker keeps the message for a receiver that is offline.
	needsListener bool
	// bridged is the result with a bridge, if the page has the phrase documented. With onlyInOutage, it is the result
	// only while the bridge is down.
	bridged, documented string
	onlyInOutage        bool
}

const (
	// featureFormat has the QoS, the retain flag, the length and the properties. The last field is the rest of the expiry.
	featureFormat = "%t %q %r %l|%R|%D|%C|%P|%F|%E"
	noProperties  = "|||||"
	// pastExpiry is how long it takes until a message with an expiry of 1 s has expired. mosquitto counts whole seconds.
	pastExpiry = 2100 * time.Millisecond
)

var mqttFeatures = []mqttFeature{
	{name: "qos0", publish: "-q 0 -m x", arrives: "0 0 1|" + noProperties, needsListener: true, documented: "Messages at QoS 0", onlyInOutage: true},
	{name: "qos1", publish: "-q 1 -m x", arrives: "1 0 1|" + noProperties},
	{name: "qos2", publish: "-q 2 -m x", arrives: "2 0 1|" + noProperties, bridged: "1 0 1|" + noProperties, documented: "arrives at QoS 1"},
	{name: "retained", publish: "-q 1 -r -m x", arrives: "1 1 1|" + noProperties},
	{name: "deletion", publish: "-q 1 -r -n", arrives: "1 1 0|" + noProperties},
	{name: "will", arrives: "1 0 4|" + noProperties},
	{
		name: "properties", arrives: "1 0 1|r/1|42|text/plain|unit:bar|1|expires",
		publish: "-q 1 -m x -D publish response-topic r/1 -D publish correlation-data 42 -D publish content-type text/plain " +
			"-D publish user-property unit bar -D publish payload-format-indicator 1 -D publish message-expiry-interval 3600",
	},
	{name: "expired", publish: "-q 1 -m x -D publish message-expiry-interval 1"},
	{name: "largest", publish: "-q 1 -f /run/largest", arrives: "1 0 98976|" + noProperties},
	{name: "oversized", publish: "-q 1 -f /run/oversized", arrives: "1 0 98977|" + noProperties, documented: "A message of 2 MB"},
	{name: "dollar", publish: "-q 1 -m x", prefix: "$aws/", arrives: "1 0 1|" + noProperties, documented: "A topic that begins with `$`"},
}

// A leg is one direction of one way.
type leg struct {
	topic            string
	sender, receiver userhost.BrokerAccess
	isBridged        bool
}

// An interruption takes a part down. The clients of the listed ways to a broker cannot connect meanwhile.
type interruption struct {
	name        string
	stop, start func()
	cutsOff     []userhost.BrokerAccess
	// state reads the bridge's state from a broker that still runs. It is nil if the bridge stays connected.
	state *userhost.BrokerAccess
}

// client returns the start of a command line for one of mosquitto's clients.
func client(program string, a userhost.BrokerAccess) string {
	broker := netip.MustParseAddrPort(a.Broker)
	return fmt.Sprintf("stdbuf -oL mosquitto_%s -V 5 -h %v -p %d -u %s -P %s ", program, broker.Addr(), broker.Port(), a.User, userhost.BrokerPassword)
}

func awaitRetained(a userhost.BrokerAccess, topic, payload string) {
	a.Host.Lab.T.Helper()
	a.Host.AwaitOutput(client("sub", a)+"-C 1 -W 1 -t "+topic, "^"+payload+"\n")
}

// subscriber returns the command that receives a leg's messages of one round.
func (l leg) subscriber(round string) string {
	return client("sub", l.receiver) + fmt.Sprintf("-q 2 --retain-as-published -F '%s' -t '%s/%s/#' -t '$aws/%[2]s/%[3]s/#' ", featureFormat, l.topic, round)
}

func (l leg) session(round string) string {
	return l.subscriber(round) + "-c -x 3600 -i " + l.topic + "/" + round
}

// send publishes every feature, and then a retained message that marks the end.
func (l leg) send(round string) {
	var script []string
	for _, f := range mqttFeatures {
		topic := fmt.Sprintf("%s%s/%s/%s", f.prefix, l.topic, round, f.name)
		if f.publish == "" {
			l.sender.CauseWill(topic)
		} else {
			script = append(script, client("pub", l.sender)+f.publish+" -t '"+topic+"'")
		}
	}
	script = append(script, client("pub", l.sender)+"-q 1 -r -m "+round+" -t "+l.topic+"/end")
	l.sender.Host.Sh(strings.Join(script, " && "))
}

// collect ends a subscriber once it has printed everything, and returns the distinct results of each feature.
func (l leg) collect(round string, subscriber *lab.Process) map[string][]string {
	l.receiver.Host.Sh(client("pub", l.receiver) + fmt.Sprintf("-q 2 -m x -t %s/%s/stop", l.topic, round)) // It overtakes no message.
	subscriber.AwaitOutput("/stop ")
	results := map[string][]string{}
	for line := range strings.Lines(l.receiver.Host.Finish(subscriber, true)) {
		topic, result, _ := strings.Cut(strings.TrimSpace(line), " ")
		if start := strings.TrimRight(result, "0123456789"); start != result {
			result = start + "expires"
		}
		if name := topic[strings.LastIndex(topic, "/")+1:]; !slices.Contains(results[name], result) {
			results[name] = append(results[name], result)
		}
	}
	return results
}

func TestBridgeBesideTheTunnel(t *testing.T) { testBridgeBesideTheTunnel(t, "") }

func TestBridgeBesideTheTunnelOnANewerMosquitto(t *testing.T) {
	testBridgeBesideTheTunnel(t, newerMosquitto(t))
}

func testBridgeBesideTheTunnel(t *testing.T, release mosquittoRelease) {
	losses := pageSection(lab.RepositoryFile(t, storedPage), "What can be lost")
	for _, f := range mqttFeatures {
		if !strings.Contains(losses, f.documented) {
			t.Errorf("%s lacks %q", storedPage, f.documented)
		}
	}
	lab.ParallelUnlimited(t) // The rounds wait for minutes, so a late turn would prolong the whole run.
	s := setUpBridgedSite(t, release, release)
	plant, hub, wan := s.plant, s.hub, s.hub.Lab.WAN
	s.install("--max-size 100kB", "ok +bridge.*exit 0")
	for _, h := range []*userhost.Host{plant, hub} {
		h.Sh("head -c 98976 /dev/zero >/run/largest; head -c 98977 /dev/zero >/run/oversized")
	}
	direct := userhost.BrokerAccess{Host: plant, From: "10.99.0.2", Broker: "10.99.0.1:1883", User: "site"}
	legs := []leg{
		{"direct/up", direct, s.central, false}, {"direct/down", s.central, direct, false},
		{"site/up", s.local, s.central, true}, {"cmd/plant-7", s.central, s.local, true},
	}
	type accesses = []userhost.BrokerAccess
	service := func(action string) func() { return func() { plant.Sh("service mosquitto " + action) } }
	link := func(setting string) func() { return func() { wan.IP("link set to-near " + setting) } }
	for _, i := range []interruption{
		{"nothing", func() {}, func() {}, nil, nil},
		{"link", link("nomaster"), link("master br0"), accesses{direct}, nil},
		{"site-gateway", plant.StopGateway, func() { plant.StartGateway("sheaf up") }, accesses{direct}, &s.central},
		{"hub-gateway", hub.StopGateway, func() { hub.StartGateway("sheaf up") }, accesses{direct}, &s.local},
		{"site-broker", service("stop"), service("start"), accesses{s.local}, &s.central},
		{"central-broker", hub.StopMosquitto, hub.RestartMosquitto, accesses{direct, s.central}, &s.local},
	} {
		s.runRound(legs, i)
	}
}

func (s *bridgedSite) runRound(legs []leg, i interruption) {
	t, round := s.hub.Lab.T, i.name
	listeners := map[leg]*lab.Process{}
	for _, l := range legs {
		l.receiver.Host.Sh(l.session(round) + " -E")
		// An outage of the link may or may not end the connections.
		if !slices.Contains(i.cutsOff, l.receiver) && i.name != "link" {
			listeners[l] = l.receiver.Host.Start("exec " + l.subscriber(round) + "-d")
			listeners[l].AwaitOutput("Subscribed")
		}
	}
	i.stop()
	if i.state != nil {
		awaitRetained(*i.state, stateTopic, "0")
	}
	for _, l := range legs {
		if !slices.Contains(i.cutsOff, l.sender) {
			l.send(round)
		}
	}
	if i.state != nil {
		time.Sleep(pastExpiry)
	}
	i.start()
	awaitRetained(s.local, stateTopic, "1")
	awaitRetained(s.central, stateTopic, "1")
	for _, l := range legs {
		if slices.Contains(i.cutsOff, l.sender) {
			l.send(round)
		}
	}
	for _, l := range legs {
		awaitRetained(l.receiver, l.topic+"/end", round)
	}
	time.Sleep(pastExpiry)
	for _, l := range legs {
		stored := l.collect(round, l.receiver.Host.Start("exec "+l.session(round)))
		var heard map[string][]string
		if listeners[l] != nil {
			heard = l.collect(round, listeners[l])
		}
		for _, f := range mqttFeatures {
			got, want := stored[f.name], f.arrives
			if f.needsListener && heard == nil {
				continue
			} else if f.needsListener {
				got = heard[f.name]
			}
			isInOutage := i.state != nil && !slices.Contains(i.cutsOff, l.sender)
			if l.isBridged && f.documented != "" && (isInOutage || !f.onlyInOutage) {
				want = f.bridged
			}
			if got := strings.Join(got, " and "); got != want {
				t.Errorf("without %s, %s/%s: got %s, want %s", i.name, l.topic, f.name, cmp.Or(got, "nothing"), cmp.Or(want, "nothing"))
			}
		}
	}
}
