package e2e

import (
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"
)

var (
	enrols       = regexp.MustCompile(`sheaf (init|invite|join) `)
	printedToken = regexp.MustCompile(`sheaf1_\w+`)
	printedStep  = regexp.MustCompile(`(?m)^    (\S.*)$`)
)

// enrol runs init, invite or join, and pastes the commands that it prints as a user would. The
// caller starts the gateway.
func (h *freshHost) enrol(line string) string {
	out := h.sh(strings.ReplaceAll(line, "TOKEN", h.other.token))
	if h.lab.t.Failed() {
		h.lab.t.FailNow()
	}
	if token := printedToken.FindString(out); token != "" {
		h.token = token
	}
	for _, m := range printedStep.FindAllStringSubmatch(out, -1) {
		if step := m[1]; strings.Contains(step, "ip route add") {
			h.lan.sh(step)
		} else if !startsGateway.MatchString(step) {
			h.sh(step)
		}
	}
	return out
}

// wantOutput runs a line, which may fail, and checks what it prints.
func (h *freshHost) wantOutput(line, want string) {
	h.lab.t.Helper()
	if out := h.sh(line + "; echo exit $?"); !regexp.MustCompile("(?s)" + want).MatchString(out) {
		h.lab.t.Errorf("%s: %s: want %q in:\n%s", h.name, line, want, out)
	}
}

// enrolLab returns gateways with closed firewalls and no configuration, on a poor cellular link
// that blocks one protocol.
func enrolLab(t *testing.T, blocked string) (branch, hub *freshHost) {
	sideBySide(t)
	l := newLab(t, 0)
	branch = l.freshHosts()["the site"][0]
	for _, h := range []*freshHost{branch, branch.other} {
		h.plain("wan0")
		h.sh("install " + sheaf(t) + " /usr/bin/sheaf")
	}
	branch.run("nft", "table inet operator { chain out { type filter hook output priority 0; "+blocked+" dport 4747 drop; }; }")
	t.Cleanup(l.relay(wire{Delay: 100 * time.Millisecond, Loss: 0.02, Rate: 128_000, Backlog: 2 * time.Second}))
	return branch, branch.other
}

const echoMessage = "mosquitto_rr -W 60 -q 1 -t hello -e hello -m returned -h "

func TestEnrolBroker(t *testing.T) {
	branch, hub := enrolLab(t, "tcp")
	(&site{lan: hub.node, host4: netip.IPv4Unspecified(), host6: netip.IPv6Loopback()}).mosquitto("listener 1884")
	hub.enrol("sheaf init --broker")
	hub.startGateway("sheaf up")
	hub.enrol("sheaf invite plant")
	branch.enrol("echo TOKEN | fold -w 60 | sheaf join -")
	branch.startGateway("sheaf up")
	branch.wantOutput(echoMessage+"10.99.0.1", "returned")
	branch.wantOutput("timeout 2 "+echoMessage+"10.99.0.1 -p 1884", "exit [^0]")

	join := "sheaf join " + hub.token
	branch.wantOutput(join, "unchanged.*10.99.0.1:1883 accepts.*exit 0")
	branch.wantOutput(join+" -c /etc/second/sheaf.toml", "has been used.*exit 2")
	hub.sh("rm /var/lib/sheaf/peers/plant.toml")
	hub.await(hub.gateway, "peer removed")
	branch.wantOutput(join, "was removed.*exit 2")
}

func TestEnrolLANs(t *testing.T) {
	branch, hub := enrolLab(t, "udp")
	hub.enrol("sheaf init --subnet 10.2.0.0/24 --endpoint gw.example.net")
	hub.enrol("sheaf invite pump --uses 2 --subnet 10.1.0.0/16 --map 10.128.0.0/15")
	hub.startGateway("sheaf up")
	branch.enrol("sheaf join TOKEN --yes")
	hub.startGateway("sheaf up") // The peer survives a restart.
	branch.startGateway("sheaf up")
	branch.lan.wantOutput(echoMessage+"10.2.0.10", "returned")
	branch.wantOutput(echoMessage+"10.2.0.10", "returned")
	hub.lan.sh("ping -c 1 -w 60 10.128.0.10")
	hub.wantOutput("sheaf invite --list", "pump .* 1 of 2")
}
