package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"sheaf/engine"
)

// substitutes maps the documented commands that cannot run as written to what runs instead.
var substitutes = map[string]string{
	// This takes many minutes.
	"make test": "make -n test",
	// The hosts have no systemd: this is what it would do.
	"systemctl reload sheaf": `eval "$(sed -n 's/^ExecReload=//p' packaging/systemd/sheaf.service)"`,
	"sheaf doctor HOST:PORT": "sheaf doctor 10.2.0.10:1883",
	// These need a subnet that was removed.
	"sudo sheaf route release 10.3.0.0/24": releaseRemoved,
	"sudo sheaf route release SUBNET":      releaseRemoved,
	// These record for minutes, or only name an output format.
	`mosquitto_sub -t '#' -q 1 -R -F %j -W 300 > fleet.log`: `for i in 1 2; do sleep 2; ` + recordOne + `-t '#' -q 1 -R -F %j -W 300; done > fleet.log`,
	`mosquitto_sub -v`: recordOne + `-t '#' -v > text.log && sheaf replay --rate 1 text.log`,
	recordHex:          recordOne + strings.TrimPrefix(recordHex, "mosquitto_sub ") + ` > hex.log && sheaf replay hex.log`,
}

const releaseRemoved = "sudo sheaf route add 10.3.0.0/24 datacentre && sudo sheaf route del 10.3.0.0/24 && sudo sheaf route release 10.3.0.0/24"

const recordHex = `mosquitto_sub -t '#' -q 1 -R -F '{"t":%U,"qos":%q,"topic":"%t","hex":"%x"}'`

// recordOne begins a mosquitto_sub command that prints one message from the lab's broker. The
// message waits in the recorder's session, because a retained one would be left out.
const recordOne = `mosquitto_sub -h 192.0.2.2 -c -i recorder -q 1 -t '#' -R -E && mosquitto_pub -h 192.0.2.2 -t 'a/"b' -m 21.5 -q 1 && ` +
	"mosquitto_sub -h 192.0.2.2 -c -i recorder -C 1 "

var (
	startsGateway  = regexp.MustCompile(`^(sudo )?sheaf up( 2>.*)?$`)
	needsNoGateway = regexp.MustCompile(`sheaf (down|up --refuse)`)
	untilInterrupt = regexp.MustCompile(`^(sudo )?tcpdump |--watch|--live`)
)

// pagesPatience is the timeout for a documented command on a busy machine.
const pagesPatience = 5 * time.Minute

// A freshHost is a node with a private file system. Its writes to system directories and to the repository go
// to overlays in memory.
type freshHost struct {
	*node
	root        string   // root is the repository's path.
	holder      *process // holder keeps the mount namespace alive.
	gateway     *process // nil while none runs
	broker      *process // It is nil until restartMosquitto is called.
	fingerprint string
	token       string     // The last one that this host has issued.
	other       *freshHost // other is the peer's host, if this host is a gateway.
	lan         *freshHost // A host in the gateway's LAN, or nil.
}

func (l *lab) freshHost(name string) *freshHost {
	root, err := filepath.Abs("..")
	if err != nil {
		l.t.Fatal(err)
	}
	h := &freshHost{node: l.node(name), root: root}
	h.holder = launch(l.t, name, h.command("unshare", "--mount", "--propagation", "private", "sh", "-ec", `
		mount -t tmpfs -o mode=755 tmpfs /run
		for d in /etc /usr /var "$0"; do
			o=$(mktemp -d -p /run); mkdir $o/upper $o/work
			mount -t overlay -o "lowerdir=$d,upperdir=$o/upper,workdir=$o/work" overlay "$d"
		done
		rm -rf /etc/sheaf /var/lib/sheaf /usr/bin/sheaf /usr/local/bin/sheaf "$0/bin" /etc/hosts
		printf '127.0.0.1 localhost %s\n192.0.2.2 gw.example.net\n' $(uname -n) >/etc/hosts
		cp "$0/testdata/fanout-100.pcap.gz" "$0/monday.pcap.gz"
		zcat "$0/monday.pcap.gz" >"$0/wan.pcap"
		sysctl -qw net.ipv4.ip_forward=0
		echo is fresh; exec sleep 3600`, root))
	h.await(h.holder, "is fresh")
	return h
}

// shell returns the command that runs a line in the host's repository, in a process group of its own.
func (h *freshHost) shell(line string) *exec.Cmd {
	return exec.Command("nsenter", "-t", strconv.Itoa(h.holder.cmd.Process.Pid), "-m", "-n",
		"setsid", "env", "-u", "SSL_CERT_DIR", "-C", h.root, "no_proxy=127.0.0.1", "bash", "-o", "pipefail", "-c", line)
}

// await waits until a process has printed the text.
func (h *freshHost) await(p *process, text string) {
	eventually(p.t, time.Minute, func() string {
		running, said := p.running(), p.log.String()
		has := said != "" && strings.Contains(said, text)
		if !has && !running {
			p.t.Fatalf("%s: %s has ended: %v\n%s", h.name, p.name, p.err, said)
		}
		return missingUnless(has, p.name+" does not say "+text)
	})
}

// finish optionally interrupts a process, waits for it to exit and returns its output. The process must
// succeed.
func (h *freshHost) finish(p *process, interrupt bool) string {
	if interrupt {
		_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGINT)
	}
	select {
	case <-p.done:
	case <-time.After(pagesPatience):
		_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL)
		<-p.done
	}
	// A pipeline's other programs die of ^C.
	if p.err != nil && !(interrupt && strings.Contains(p.name, "|")) {
		p.t.Errorf("%s: %s: %v\n%s", h.name, p.name, p.err, p.log.String())
	}
	return p.log.String()
}

// begin starts a shell command in the background. All its processes end with the test.
func (h *freshHost) begin(line string) *process {
	p := launch(h.lab.t, line, h.shell(line))
	p.t.Cleanup(func() {
		if p.running() {
			_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL)
		}
	})
	return p
}

func (h *freshHost) sh(line string) string { return h.finish(h.begin(line), false) }

func (h *freshHost) stopGateway() {
	if h.gateway != nil {
		h.finish(h.gateway, true)
		h.gateway = nil
	}
}

// startGateway replaces any running gateway with the given command and waits until it responds. If the peer
// is running, it also waits until both are connected.
func (h *freshHost) startGateway(line string) {
	h.stopGateway()
	h.gateway = h.begin(line)
	eventually(h.lab.t, time.Minute, func() string {
		for _, g := range []*freshHost{h, h.other} {
			if g.gateway == nil {
				continue
			}
			var s engine.Status
			out, _ := g.shell("sheaf status --json").CombinedOutput()
			if json.Unmarshal(out, &s) != nil || h.other.gateway != nil && !s.Peers[0].Up {
				return fmt.Sprintf("%s: after %s: %s", g.name, line, out)
			}
		}
		return ""
	})
}

// follow runs a documented command and returns its output.
func (h *freshHost) follow(text string) string {
	line := cmp.Or(substitutes[text], text)
	switch {
	case startsGateway.MatchString(line):
		h.startGateway(line)
		return ""
	case needsNoGateway.MatchString(line):
		h.stopGateway()
		defer h.startGateway("sheaf up")
	case untilInterrupt.MatchString(line):
		p := h.begin(line)
		h.await(p, "")
		h.run("ping", "-c", "8", "-i", "0.3", "10.1.0.10") // Generate traffic for the command to observe.
		return h.finish(p, true)
	case strings.HasPrefix(text, "systemctl reload"):
		h.startGateway("exec sheaf up")
		h.await(h.gateway, "sheaf is up")
		line = fmt.Sprintf("export MAINPID=%d; %s", h.gateway.cmd.Process.Pid, line)
		defer h.await(h.gateway, "reloaded")
	case enrols.MatchString(line):
		return h.enrol(line)
	case strings.Contains(line, "FINGERPRINT"):
		line = strings.ReplaceAll(line, "FINGERPRINT", h.other.fingerprint)
	case strings.Contains(line, "9474/metrics"): // The page asks the reader to enable metrics first.
		h.sh(`sed -i '1i metrics = "127.0.0.1:9474"' /etc/sheaf/sheaf.toml`)
		h.startGateway("sheaf up")
	case strings.HasPrefix(text, "sheaf port add"): // Apply the configuration that the section requires.
		h.sh(`printf '[vm]\naddress = "10.1.0.2/24"\n' >>/etc/sheaf/sheaf.toml`)
		h.startGateway("sheaf up")
	}
	out := h.sh(line)
	if strings.HasSuffix(line, "sheaf keygen /etc/sheaf/key") {
		h.fingerprint = regexp.MustCompile(`(\w{7}-){7}\w{7}`).FindString(out)
	}
	return out
}

// freshGateways returns two hosts that are connected by a WAN link.
func (l *lab) freshGateways() (near, far *freshHost) {
	near, far = l.freshHost("near"), l.freshHost("far")
	near.other, far.other = far, near
	for i, h := range []*freshHost{near, far} {
		port := "to-" + h.name
		h.ip("link add wan0 type veth peer name "+port+" netns "+l.wan.ns, "link set wan0 up", fmt.Sprintf("addr add 192.0.2.%d/24 dev wan0", i+1))
		l.wan.ip("link set " + port + " master br0 up")
		l.sites = append(l.sites, &site{gw: h.node, port: port})
	}
	return near, far
}

// freshHosts builds the network of the getting-started guide, and returns the hosts by their names
// there. The LANs have no routes to each other, forwarding is off, and the firewalls are closed.
func (l *lab) freshHosts() map[string][]*freshHost {
	near, far := l.freshGateways()
	client, broker := l.freshHost("client"), l.freshHost("broker")
	for i, s := range []struct {
		gw, lan *freshHost
		bits    int
	}{{near, client, 16}, {far, broker, 24}} {
		s.gw.lan = s.lan
		s.gw.ip("link add lan0 type veth peer name eth0 netns "+s.lan.ns, "link set lan0 up",
			fmt.Sprintf("addr add 10.%d.0.1/%d dev lan0", i+1, s.bits))
		s.lan.ip("link set eth0 up", fmt.Sprintf("addr add 10.%d.0.10/%d dev eth0", i+1, s.bits))
		s.gw.run("nft", `table inet filter {
			chain input { type filter hook input priority 0; policy drop; ct state established,related accept; iifname != wan0 accept; }
			chain forward { type filter hook forward priority 0; policy drop; ct status dnat accept; }
		}`)
	}
	// The checker uses this address to reach the broker without the tunnel.
	far.run("nft", `table ip past {
		chain before { type nat hook prerouting priority -100; ip daddr 192.0.2.2 tcp dport 1883 dnat to 10.2.0.10; }
		chain after { type nat hook postrouting priority 100; ct status dnat masquerade; }
	}`)
	(&site{lan: broker.node, host4: netip.MustParseAddr("10.2.0.10"), host6: netip.IPv6Loopback()}).mosquitto()
	return map[string][]*freshHost{
		"": {near}, "the clients' gateway": {near}, "the broker's gateway": {far}, "both gateways": {far, near},
		"a client": {client}, "the broker": {broker}, "the site": {near}, "the hub": {far},
	}
}

// pagesLab returns an empty lab for documented commands. It fills the build cache first, so that
// compiling does not hold up the tests that run in parallel.
func pagesLab(t *testing.T) *lab {
	require(t)
	warm := exec.Command("sh", "-c", "CGO_ENABLED=0 go build -trimpath -o "+os.DevNull+" sheaf/tools/sheaf && go build sheaf/tools/demo sheaf/tools/checker")
	if _, err := download(warm); err != nil {
		t.Fatal(err)
	}
	sideBySide(t)
	l := newLab(t, 0)
	for _, name := range []string{"sudo", "curl", "tshark"} {
		l.program(name, name)
	}
	return l
}

// followPages runs the pages' commands in order, as root. Every command must succeed, and the
// documented test message must come back from the broker.
func followPages(t *testing.T, hosts map[string][]*freshHost, paths ...string) {
	done, carried := map[instruction]bool{}, false
	for _, in := range pagesInstructions(t, paths...) {
		if hosts[in.on] == nil {
			t.Fatalf("unknown host %q for %q", in.on, in.text)
		}
		if done[in] {
			continue
		}
		done[in] = true
		for _, h := range hosts[in.on] {
			out := h.follow(in.text)
			carried = carried || out == "through the tunnel\n"
			t.Logf("%s$ %.100s\n%.1000s", h.name, in.text, out)
		}
	}
	if !carried {
		t.Error("no message came back to the client")
	}
}

// TestPages follows the guides on hosts that have only the repository. A command that names no
// host runs on the clients' gateway.
func TestPages(t *testing.T) {
	followPages(t, pagesLab(t).freshHosts(), guides...)
}

// TestPagesEnrolment follows the guides that set up the hosts with a token.
func TestPagesEnrolment(t *testing.T) {
	followPages(t, pagesLab(t).guideHosts(), "docs/getting-started.md", "docs/enrolment.md", "docs/operations.md")
}

// TestPagesReadme follows the README, where the client and the broker run on the gateways' hosts.
func TestPagesReadme(t *testing.T) {
	near, far := pagesLab(t).freshGateways()
	far.restartMosquitto()
	followPages(t, map[string][]*freshHost{
		"": {near}, "the site": {near}, "the hub": {far}, "both hosts": {far, near},
	}, "README.md")
}
