package e2e

import (
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"
)

var (
	enrols       = regexp.MustCompile(`sheaf (init |invite |join |peer add-subnet |set reach\+=)`)
	printedToken = regexp.MustCompile(`sheaf1_\w+`)
	// forDevices matches the CA file, hosts line and dnsmasq line of join --tls, which are not commands.
	forDevices  = regexp.MustCompile(`^(/.*\.crt|[0-9a-f]+[.:]\S+ \S+|address=/.*)$`)
	printedStep = regexp.MustCompile(`(?m)^    (\S.*)$`)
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
			h.lan.sh(strings.Replace(step, "route add", "route replace", 1)) // It may be there from an earlier join.
		} else if before, restarts := strings.CutSuffix(step, " && sudo service mosquitto restart"); restarts {
			h.sh("yes " + brokerPassword + " | head -2 >/run/typed; " + before + " </run/typed")
			h.restartMosquitto()
		} else if !startsGateway.MatchString(step) && !forDevices.MatchString(step) {
			h.sh(step)
		}
	}
	return out
}

const brokerPassword = "PASSWORD"

// restartMosquitto runs mosquitto with the host's own configuration, as Debian's service does.
func (h *freshHost) restartMosquitto() {
	if h.broker != nil {
		h.finish(h.broker, true)
	}
	h.broker = h.begin("install -d -o mosquitto /run/mosquitto /var/log/mosquitto /var/lib/mosquitto && exec mosquitto -c /etc/mosquitto/mosquitto.conf")
	eventually(h.lab.t, hangGuard, func() string {
		out, err := h.try("mosquitto_pub", "-t", "hello", "-m", "local")
		answers := err == nil || strings.Contains(out, "not authorised")
		return missingUnless(answers, out+h.broker.log.String())
	})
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

func TestEnrolStockMosquitto(t *testing.T) {
	sideBySide(t)
	branch, hub := newLab(t, 0).freshGateways()
	for _, h := range []*freshHost{branch, hub} {
		h.sh("install " + sheaf(t) + " /usr/bin/sheaf")
	}
	hub.restartMosquitto()
	hub.sh("sheaf init --broker")
	hub.wantOutput("sheaf doctor", "FAIL +broker.*listener 1883 10.99.0.1")
	hub.enrol("sheaf init --broker")

	// After a reboot, only the saved settings apply, and the broker starts before the gateway.
	hub.sh("sysctl -w net.ipv4.ip_nonlocal_bind=0 && sysctl -p /etc/sysctl.d/90-sheaf.conf")
	hub.restartMosquitto()
	hub.startGateway("sheaf up")
	hub.enrol("sheaf invite plant")
	branch.enrol("sheaf join TOKEN")
	branch.startGateway("sheaf up")
	hub.startGateway("sheaf up") // The listener outlasts the interface.
	branch.wantOutput(echoMessage+"10.99.0.1 -u site -P "+brokerPassword, "returned")
	branch.wantOutput(echoMessage+"10.99.0.1", "(?i)not authori[sz]ed")
	branch.wantOutput(echoMessage+"192.0.2.2 -u site -P "+brokerPassword, "Connection refused")
	hub.wantOutput("sheaf doctor", "ok +broker")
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
	// The printed rules keep other networks out of the tunnel, even with a source address of the LAN.
	branch.run("nft", "table inet seen { chain after { type filter hook postrouting priority 0; iifname wan0 oifname sheaf0 counter; }; }")
	hub.sh("ip address add 10.1.0.77 dev lo; ip route add 10.2.0.99 via 192.0.2.1; ping -c 3 -w 3 10.2.0.99; ping -c 3 -w 3 -I 10.1.0.77 10.2.0.99; true")
	branch.wantOutput("nft list table inet seen", "packets 0 ")
	hub.wantOutput("sheaf invite --list", "pump .* 1 of 2")
}
