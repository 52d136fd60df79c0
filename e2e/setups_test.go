package e2e

import (
	"slices"
	"strings"
	"testing"
)

// These are the choices that make up an ordinary set-up.
type (
	brokerPlace  string
	brokerPort   string
	clientPlace  string
	ipVersion    string
	siteBuild    string
	setupTraffic string
)

const (
	brokerOnHub    brokerPlace = "hub"    // init has --broker PORT.
	brokerOnHost   brokerPlace = "host"   // init has --broker ADDR:PORT.
	brokerInSubnet brokerPlace = "subnet" // init has --subnet, and set names any other port.
	// init has --broker mqtts://NAME. Devices that get commands have a password, and those that send
	// readings share their site's identity. Those with TLS have one each, and their site joins with --tls.
	brokerInCloud brokerPlace = "cloud"

	standardPort brokerPort = "standard"
	otherPort    brokerPort = "other"

	clientsOnGateway clientPlace = "gateway"
	clientsInLAN     clientPlace = "lan"
	clientsMapped    clientPlace = "mapped"

	overIPv4 ipVersion = "ipv4"
	overIPv6 ipVersion = "ipv6"

	fullBuild siteBuild = "full"
	slimBuild siteBuild = "slim"

	sendsReadings setupTraffic = "readings" // Devices publish at QoS 1.
	getsCommands  setupTraffic = "commands" // Devices subscribe.
	sendsOverTLS  setupTraffic = "tls"      // Devices publish over TLS, which sheaf decrypts only for brokerInCloud.
)

// An ordinarySetup is made only with init, invite, join and set.
type ordinarySetup struct {
	broker  brokerPlace
	port    brokerPort
	clients clientPlace
	ip      ipVersion
	build   siteBuild
	traffic setupTraffic
	// sabotage breaks one thing. It returns the host whose doctor must object, and a pattern for the finding.
	sabotage func(*setupLab) (*freshHost, string)
}

func (s ordinarySetup) choices() []string {
	return []string{string(s.broker), string(s.port), string(s.clients), string(s.ip), string(s.build), string(s.traffic)}
}

// sampledSetups is how many of ordinarySetups run in CI.
const sampledSetups = 4

var ordinarySetups = []ordinarySetup{
	{brokerOnHub, otherPort, clientsInLAN, overIPv4, slimBuild, sendsReadings, removeRedirect},
	{brokerOnHost, standardPort, clientsMapped, overIPv6, fullBuild, sendsReadings, stopBroker},
	{brokerInSubnet, otherPort, clientsMapped, overIPv4, fullBuild, getsCommands, dropAtBroker},
	{brokerInCloud, standardPort, clientsMapped, overIPv4, fullBuild, sendsOverTLS, borrowIdentity},
	{brokerInCloud, standardPort, clientsOnGateway, overIPv4, slimBuild, sendsReadings, removeIdentity},
	{brokerInCloud, otherPort, clientsInLAN, overIPv6, fullBuild, getsCommands, moveCloud},
	{brokerInSubnet, standardPort, clientsOnGateway, overIPv4, slimBuild, sendsReadings, stopHubForwarding},
	{brokerOnHub, standardPort, clientsOnGateway, overIPv6, fullBuild, getsCommands, useForbiddenPort},
	{brokerOnHost, otherPort, clientsInLAN, overIPv6, slimBuild, getsCommands, closeForwardChain},
	{brokerOnHub, standardPort, clientsMapped, overIPv4, slimBuild, sendsOverTLS, stopSiteForwarding},
	{brokerOnHost, otherPort, clientsOnGateway, overIPv4, fullBuild, sendsOverTLS, useUninvitedAddress},
	{brokerInSubnet, standardPort, clientsInLAN, overIPv6, fullBuild, sendsOverTLS, stopBroker},
}

func TestSetupsCoverEveryPair(t *testing.T) {
	for _, a := range ordinarySetups {
		for _, b := range ordinarySetups {
			for i, first := range a.choices() {
				for j, second := range b.choices()[:i] {
					both := func(s ordinarySetup) bool { return s.choices()[i] == first && s.choices()[j] == second }
					if !slices.ContainsFunc(ordinarySetups, both) {
						t.Fatalf("no set-up combines %s with %s", first, second)
					}
				}
			}
		}
	}
}

func TestOrdinarySetups(t *testing.T) { testSetups(t, ordinarySetups[:sampledSetups]) }

func TestMoreOrdinarySetups(t *testing.T) { testSetups(t, ordinarySetups[sampledSetups:]) }

// testSetups checks in each set-up that the messages arrive, that they cost less than without a tunnel,
// and that doctor passes at both ends until something is broken.
func testSetups(t *testing.T, setups []ordinarySetup) {
	concurrently(t)
	for _, s := range setups {
		t.Run(strings.Join(s.choices(), "-"), func(t *testing.T) {
			l := newSetupLab(t, s)
			plain := l.measureControl()
			l.enrol()
			tunnelled := l.measure(l.route)
			t.Logf("%d bytes through the tunnel, and %d without it", tunnelled, plain)
			if tunnelled >= plain {
				t.Error("the tunnel saves nothing")
			}
			savings := `ok +savings`
			if s.traffic == sendsOverTLS && !s.terminatesAtSite() { // Only headers shrink, which is within the error of the hub's estimate.
				savings = `(ok +savings|skip +savings +too close)`
			}
			for _, h := range []*freshHost{l.plant, l.hub} {
				h.wantOutput("sheaf doctor", `ok +reachability.*`+savings+`.*\n(all checks passed|no problems found).*exit 0`)
			}
			h, finding := s.sabotage(l)
			h.wantOutput("sheaf doctor", `(warn|FAIL) +(?-s:`+finding+`)`)
		})
	}
}

func removeRedirect(l *setupLab) (*freshHost, string) {
	l.plant.sh("nft delete table inet sheaf_split")
	l.connect(l.route.devices, "late").publish("late", 1, "in packet mode")
	return l.plant, "split mode"
}

func stopBroker(l *setupLab) (*freshHost, string) {
	l.route.application.host.finish(l.server, true)
	l.attempt("")
	return l.plant, "reachability"
}

func dropAtBroker(l *setupLab) (*freshHost, string) {
	l.route.application.host.run("nft", "table inet closed { chain in { type filter hook input priority 0; meta l4proto tcp drop; }; }")
	l.attempt("")
	return l.hub, "reachability"
}

func useForbiddenPort(l *setupLab) (*freshHost, string) {
	l.attempt("-p 1884")
	return l.hub, "reachability.*1884"
}

func useUninvitedAddress(l *setupLab) (*freshHost, string) {
	from := l.pick("10.1.0.1", "fd00:1::1")
	l.attempt("-A " + from)
	return l.hub, "reachability.*" + from
}

func closeForwardChain(l *setupLab) (*freshHost, string) {
	l.plant.sh("nft flush chain inet filter forward")
	return l.plant, "firewall"
}

func stopSiteForwarding(l *setupLab) (*freshHost, string) { return stopForwarding(l, l.plant) }

func stopHubForwarding(l *setupLab) (*freshHost, string) { return stopForwarding(l, l.hub) }

func stopForwarding(l *setupLab, h *freshHost) (*freshHost, string) {
	h.sysctl(l.pick("net.ipv4.ip_forward", "net.ipv6.conf.all.forwarding") + "=0")
	return h, "forwarding"
}
