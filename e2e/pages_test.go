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

// notLiterally are all commands of the pages that are not run as they stand, with what is run.
var notLiterally = map[string]string{
	// These take many minutes, or run this test.
	"make test":       "make -n test",
	"make e2e":        "make -n e2e",
	"make bench":      "make -n bench",
	"make bench-live": "make -n bench-live",
	// The text names these, and leaves their operands away.
	"sheaf replay":               "sheaf replay FILE",
	"sheaf replay --window 20ms": "sheaf replay --window 20ms FILE",
	"sheaf replay -c FILE":       "sheaf replay -c /etc/sheaf/sheaf.toml FILE",
	"sheaf replay --guests FILE": "sheaf port add m stream:/run/m --address 10.1.0.12 && sheaf port list --json >ports && sheaf replay --guests ports FILE",
	"sheaf route":                "sheaf route list",
	"sheaf route del":            "sheaf route add 10.4.0.0/24 PEER && sheaf route del 10.4.0.0/24",
	// The hosts have no systemd: this is what it would do.
	"systemctl reload sheaf": `eval "$(sed -n 's/^ExecReload=//p' packaging/systemd/sheaf.service)"`,
}

var (
	placeholders = strings.NewReplacer("FILE...", "monday.pcap.gz", "FILE", "monday.pcap.gz", "PEER", "datacentre")

	startsGateway  = regexp.MustCompile(`^(sudo )?sheaf up( 2>.*)?$`)
	needsNoGateway = regexp.MustCompile(`sheaf (down|up --refuse)`)
	untilInterrupt = regexp.MustCompile(`^(sudo )?tcpdump |--watch|--live`)
)

// pagesPatience is how long a command of the pages may take on a busy machine.
const pagesPatience = 5 * time.Minute

// A freshHost is a node with files of its own: what it writes to the system's folders and to the
// repository goes to overlays in memory.
type freshHost struct {
	*node
	root        string   // of the repository
	holder      *process // of its mount namespace
	gateway     *process // nil while none runs
	fingerprint string
	other       *freshHost // of a gateway: its peer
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
		sysctl -qw net.ipv4.ip_forward=0
		echo is fresh; exec sleep 3600`, root))
	h.await(h.holder, "is fresh")
	return h
}

// shell returns the command that runs a line in the host's repository, in a process group of its own.
func (h *freshHost) shell(line string) *exec.Cmd {
	return exec.Command("nsenter", "-t", strconv.Itoa(h.holder.cmd.Process.Pid), "-m", "-n",
		"setsid", "env", "-C", h.root, "no_proxy=127.0.0.1", "bash", "-o", "pipefail", "-c", line)
}

// await waits until a process has said something that has the text in it.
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

// finish waits for a process to end, after ^C if so told, and returns its output. It must succeed.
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

// begin starts a line. All that it starts ends with the test.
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

// startGateway has a line run the gateway in place of the one that runs, and waits until it
// answers; where the other one runs, until each has the other.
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

// follow does as a page says, and returns the output.
func (h *freshHost) follow(text string) string {
	line := placeholders.Replace(cmp.Or(notLiterally[text], text))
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
		h.run("ping", "-c", "3", "-i", "0.3", "10.1.0.10") // something to see
		return h.finish(p, true)
	case strings.HasPrefix(text, "systemctl reload"):
		h.startGateway("exec sheaf up")
		h.await(h.gateway, "sheaf is up")
		line = fmt.Sprintf("export MAINPID=%d; %s", h.gateway.cmd.Process.Pid, line)
		defer h.await(h.gateway, "reloaded")
	case strings.Contains(line, "FINGERPRINT"):
		line = strings.ReplaceAll(line, "FINGERPRINT", h.other.fingerprint)
	case strings.Contains(line, "9474/metrics"): // as the text before it says
		h.sh(`sed -i '1i metrics = "127.0.0.1:9474"' /etc/sheaf/sheaf.toml`)
		h.startGateway("sheaf up")
	case strings.HasPrefix(text, "sheaf port add"): // as its section says
		h.sh(`printf '[vm]\naddress = "10.1.0.2/24"\n' >>/etc/sheaf/sheaf.toml`)
		h.startGateway("sheaf up")
	}
	out := h.sh(line)
	if strings.HasSuffix(line, "sheaf keygen /etc/sheaf/key") {
		h.fingerprint = regexp.MustCompile(`(\w{7}-){7}\w{7}`).FindString(out)
	}
	return out
}

// freshHosts makes what README draws, by the names that it has for them. Nothing leads from one
// LAN to the other, and the gateways forward nothing and have firewalls that are shut.
func (l *lab) freshHosts() map[string][]*freshHost {
	client, near, far, broker := l.freshHost("client"), l.freshHost("near"), l.freshHost("far"), l.freshHost("broker")
	near.other, far.other = far, near
	near.ip("link add wan0 type veth peer name wan0 netns " + far.ns)
	for i, s := range []struct {
		gw, lan *freshHost
		bits    int
	}{{near, client, 16}, {far, broker, 24}} {
		s.gw.ip("link add lan0 type veth peer name eth0 netns "+s.lan.ns, "link set lan0 up", "link set wan0 up",
			fmt.Sprintf("addr add 10.%d.0.1/%d dev lan0", i+1, s.bits), fmt.Sprintf("addr add 192.0.2.%d/24 dev wan0", i+1))
		s.lan.ip("link set eth0 up", fmt.Sprintf("addr add 10.%d.0.10/%d dev eth0", i+1, s.bits))
		s.gw.run("nft", `table inet filter {
			chain input { type filter hook input priority 0; policy drop; ct state established,related accept; iifname != wan0 accept; }
			chain forward { type filter hook forward priority 0; policy drop; ct status dnat accept; }
		}`)
	}
	// The broker's address past the tunnel, for the checker.
	far.run("nft", `table ip past {
		chain before { type nat hook prerouting priority -100; ip daddr 192.0.2.2 tcp dport 1883 dnat to 10.2.0.10; }
		chain after { type nat hook postrouting priority 100; ct status dnat masquerade; }
	}`)
	(&site{lan: broker.node, host4: netip.MustParseAddr("10.2.0.10"), host6: netip.IPv6Loopback()}).mosquitto()
	return map[string][]*freshHost{
		"": {near}, "the clients' gateway": {near}, "the broker's gateway": {far}, "both gateways": {far, near},
		"a client": {client}, "the broker": {broker},
	}
}

// Every command of README and the manual succeeds, in their order, as root, on hosts that have only
// the repository; one that names no host runs on the clients' gateway. README's set-up carries a message.
func TestPages(t *testing.T) {
	require(t)
	// What the pages compile is compiled before tests run side by side, which it would hold up.
	warm := exec.Command("sh", "-c", "CGO_ENABLED=0 go build -trimpath -o "+os.DevNull+" sheaf/tools/sheaf && go build sheaf/tools/demo sheaf/tools/checker")
	if out, err := warm.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	sideBySide(t)
	l := newLab(t, 0)
	l.program("sudo", "sudo")
	l.program("curl", "curl")
	hosts := l.freshHosts()
	done, carried := map[instruction]bool{}, false
	for _, in := range pagesInstructions(t) {
		if hosts[in.on] == nil || !invocation.MatchString(in.text) {
			t.Fatalf("not known: %q on %q", in.text, in.on)
		}
		if done[in] {
			continue
		}
		done[in] = true
		began := time.Now()
		for _, h := range hosts[in.on] {
			out := h.follow(in.text)
			carried = carried || in.on == "a client" && out == "through the tunnel\n"
		}
		t.Logf("%4.1f s  %.100q", time.Since(began).Seconds(), in.text)
	}
	if !carried {
		t.Error("no message came back to the client")
	}
}
