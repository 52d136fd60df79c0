//go:build linux

package userhost

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/engine"
)

// Substitutes maps the documented commands that cannot run as written to what runs instead.
var Substitutes = map[string]string{
	// This takes many minutes.
	"make test": "make -n test",
	// The hosts have no systemd: this is what it would do.
	"systemctl reload sheaf": `eval "$(sed -n 's/^ExecReload=//p' packaging/systemd/sheaf.service)"`,
	"sheaf doctor HOST:PORT": "sheaf doctor 10.2.0.10:1883",
	// This needs a subnet that was removed.
	"sudo sheaf route release SUBNET": releaseRemoved,
	// These record for minutes, or only name an output format.
	`mosquitto_sub -t '#' -q 1 -R -F %j -W 300 > fleet.log`: `for i in 1 2; do sleep 2; ` +
		recordOne + `-t '#' -q 1 -R -F %j -W 300; done > fleet.log`,
	`mosquitto_sub -v`: recordOne + `-t '#' -v > text.log && sheaf replay --rate 1 text.log`,
	recordHex: recordOne + strings.TrimPrefix(recordHex, "mosquitto_sub ") +
		` > hex.log && sheaf replay hex.log`,
}

const releaseRemoved = "sudo sheaf route add 10.3.0.0/24 hub && sudo sheaf route del 10.3.0.0/24 && sudo sheaf route release 10.3.0.0/24"

const recordHex = `mosquitto_sub -t '#' -q 1 -R -F '{"t":%U,"qos":%q,"topic":"%t","hex":"%x"}'`

// recordOne begins a mosquitto_sub command that prints one message from the lab's broker. The
// message waits in the recorder's session, because a retained one would be left out.
const recordOne = `mosquitto_sub -h 192.0.2.2 -c -i recorder -q 1 -t '#' -R -E && mosquitto_pub -h 192.0.2.2 -t 'a/"b' -m 21.5 -q 1 && ` +
	"mosquitto_sub -h 192.0.2.2 -c -i recorder -C 1 "

var (
	startsGateway  = regexp.MustCompile(`^(sudo )?sheaf up( 2>.*)?$`)
	needsNoGateway = regexp.MustCompile(`sheaf (down|up --refuse)`)
	installsBridge = regexp.MustCompile(`sheaf bridge .*--install`)
	untilInterrupt = regexp.MustCompile(`^(sudo )?tcpdump |--watch|--live`)
)

// Follow runs a documented command and returns its output.
func (h *Host) Follow(text string) string {
	line := cmp.Or(Substitutes[text], text)
	switch {
	case startsGateway.MatchString(line):
		h.StartGateway(line)
		return ""
	case needsNoGateway.MatchString(line):
		h.StopGateway()
		defer h.StartGateway("sheaf up")
	case untilInterrupt.MatchString(line):
		p := h.Start(line)
		p.AwaitOutput("")
		h.Run("ping", "-c", "8", "-i", "0.3", "192.168.1.10") // Generate traffic for the command to observe.
		return h.Finish(p, true)
	case strings.HasPrefix(text, "systemctl reload"):
		h.StartGateway("exec sheaf up")
		h.Gateway.AwaitOutput("sheaf is up")
		line = fmt.Sprintf("export MAINPID=%d; %s", h.Gateway.Cmd.Process.Pid, line)
		defer h.Gateway.AwaitOutput("reloaded")
	case installsBridge.MatchString(line):
		return h.Sh(h.AtTerminal(line, "", BrokerPassword, BrokerPassword))
	case enrols.MatchString(line):
		return h.Enrol(line)
	case strings.Contains(line, "FINGERPRINT"):
		line = strings.ReplaceAll(line, "FINGERPRINT", h.Peer.Fingerprint)
	case strings.Contains(line, "9474/metrics"): // The page asks the reader to enable metrics first.
		h.Sh(`sed -i '1i metrics = "127.0.0.1:9474"' /etc/sheaf/sheaf.toml`)
		h.StartGateway("sheaf up")
	}
	out := h.Sh(line)
	if strings.HasSuffix(line, "sheaf keygen /etc/sheaf/key") {
		h.Fingerprint = regexp.MustCompile(`(\w{7}-){7}\w{7}`).FindString(out)
	}
	return out
}

var (
	enrols       = regexp.MustCompile(`sheaf (init |invite |join\b|peer add-subnet |set reach\+=)`)
	printedToken = regexp.MustCompile(`sheaf1_\w+`)
	// asksForToken matches a join that reads its token from the standard input.
	asksForToken = regexp.MustCompile(`^(sudo )?sheaf join( --(yes|vm|tls|endpoint \S+))*$`)
	// forDevices matches the CA file, hosts line and dnsmasq line of join --tls, which are not commands.
	forDevices  = regexp.MustCompile(`^(/.*\.crt|[0-9a-f]+[.:]\S+ \S+|(address|local|server)=/.*)$`)
	printedStep = regexp.MustCompile(`(?m)^    (\S.*)$`)
	// restartsBroker matches the end of a step that needs a service manager, which the hosts lack.
	restartsBroker = regexp.MustCompile(`( && )?(\{ )?sudo service mosquitto restart.*`)
)

// Enrol runs init, invite or join, and pastes the commands that it prints as a user would. The
// caller starts the gateway.
func (h *Host) Enrol(line string) string {
	if asksForToken.MatchString(line) {
		line = "echo TOKEN | " + line
	}
	out := h.Sh(strings.ReplaceAll(line, "TOKEN", h.Peer.Token))
	if h.Lab.T.Failed() {
		h.Lab.T.FailNow()
	}
	if token := printedToken.FindString(out); token != "" {
		h.Token = token
	}
	for _, m := range printedStep.FindAllStringSubmatch(out, -1) {
		if step := m[1]; strings.Contains(step, "ip route add") {
			h.LAN.Sh(strings.Replace(step, "route add", "route replace", 1)) // It may be there from an earlier join.
		} else if restartsBroker.MatchString(step) {
			h.Sh("yes " + BrokerPassword + " | head -2 >/run/typed; " +
				restartsBroker.ReplaceAllString(step, "") + " </run/typed")
			h.RestartMosquitto()
		} else if !startsGateway.MatchString(step) && !forDevices.MatchString(step) {
			h.Sh(step)
		}
	}
	return out
}

// WantOutput runs a line, which may fail, and checks what it prints.
func (h *Host) WantOutput(line, want string) {
	h.Lab.T.Helper()
	if out := h.Sh(line + "; echo exit $?"); !regexp.MustCompile("(?s)" + want).MatchString(out) {
		h.Lab.T.Errorf("%s: %s: want %q in:\n%s", h.Name, line, want, out)
	}
}

// AwaitSplit waits until the site of that name has its hub's settings, and uses split mode.
func (h *Host) AwaitSplit(name string) {
	lab.Eventually(h.Lab.T, lab.HangGuard, func() string {
		list := h.Peer.Sh("sheaf peer list")
		split := h.Status().Peers[0].Split
		return lab.MissingUnless(
			regexp.MustCompile(name+` .* current`).MatchString(list) && split != nil && split.Active,
			list,
		)
	})
}

// AwaitOutput repeats a line until its output matches.
func (h *Host) AwaitOutput(line, want string) {
	h.Lab.T.Helper()
	lab.Eventually(h.Lab.T, time.Minute, func() string {
		out, _ := h.shell(line).CombinedOutput()
		return lab.MissingUnless(regexp.MustCompile(want).Match(out), fmt.Sprintf("%s: %s: want %q in:\n%s",
			h.Name, line, want, out))
	})
}

// RestartOffline ends the gateway with a signal and starts it again, without waiting for its peer.
func (h *Host) RestartOffline(signal syscall.Signal) {
	h.Lab.OrFatal(syscall.Kill(-h.Gateway.Cmd.Process.Pid, signal))
	<-h.Gateway.Done
	h.Gateway = h.Start("exec sheaf up")
	h.Gateway.AwaitOutput("sheaf is up")
}

// Status returns the status of the host's gateway.
func (h *Host) Status() (s engine.Status) {
	h.Lab.OrFatal(json.Unmarshal([]byte(h.Sh("sheaf status --json || true")), &s))
	return s
}
