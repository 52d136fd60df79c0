//go:build linux

package userhost

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/engine"
)

// CommandTimeout is the timeout for a documented command on a busy machine.
const CommandTimeout = 5 * time.Minute

// A Host is a node with a private file system. Its writes to system directories and to the repository go
// to overlays in memory.
type Host struct {
	*lab.Node
	root        string       // root is the repository's path.
	holder      *lab.Process // holder keeps the mount namespace alive.
	Gateway     *lab.Process // nil while none runs
	broker      *lab.Process // It is nil until RestartMosquitto is called.
	Fingerprint string
	Token       string // The last one that this host has issued.
	Peer        *Host  // Peer is the peer's host, if this host is a gateway.
	LAN         *Host  // A host in the gateway's LAN, or nil.
}

// New adds a host to the lab. It has no links, and sheaf is not installed.
func New(l *lab.Lab, name string) *Host {
	root := lab.RepositoryPath(".")
	h := &Host{Node: l.AddNode(name), root: root}
	h.holder = lab.Launch(l.T, name, h.Command("unshare", "--mount", "--propagation", "private", "sh", "-ec", `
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
	h.holder.AwaitOutput("is fresh")
	return h
}

// shell returns the command that runs a line in the host's repository, in a process group of its own.
func (h *Host) shell(line string) *exec.Cmd {
	return exec.Command("nsenter", "-t", strconv.Itoa(h.holder.Cmd.Process.Pid), "-m", "-n",
		"setsid", "env", "-u", "SSL_CERT_DIR", "-C", h.root, "no_proxy=127.0.0.1", "bash", "-o", "pipefail", "-c", line)
}

// Finish optionally interrupts a process, waits for it to exit and returns its output. The process must
// succeed.
func (h *Host) Finish(p *lab.Process, interrupt bool) string {
	if interrupt {
		_ = syscall.Kill(-p.Cmd.Process.Pid, syscall.SIGINT)
	}
	select {
	case <-p.Done:
	case <-time.After(CommandTimeout):
		_ = syscall.Kill(-p.Cmd.Process.Pid, syscall.SIGKILL)
		<-p.Done
	}
	// A pipeline's other programs die of ^C.
	if p.Err != nil && !(interrupt && strings.Contains(p.Name, "|")) {
		p.T.Errorf("%s: %s has failed: %v\n%s", h.Name, p.Name, p.Err, p.Log.String())
	}
	return p.Log.String()
}

// Start starts a shell command in the background. All its processes end with the test.
func (h *Host) Start(line string) *lab.Process {
	p := lab.Launch(h.Lab.T, line, h.shell(line))
	p.T.Cleanup(func() {
		if p.Running() {
			_ = syscall.Kill(-p.Cmd.Process.Pid, syscall.SIGKILL)
		}
	})
	return p
}

// Sh runs a shell command, which must succeed, and returns its output.
func (h *Host) Sh(line string) string { return h.Finish(h.Start(line), false) }

// StopGateway stops the host's gateway, if it runs.
func (h *Host) StopGateway() {
	if h.Gateway != nil {
		h.Finish(h.Gateway, true)
		h.Gateway = nil
	}
}

// StartGateway replaces any running gateway with the given command and waits until it responds. If the peer
// is running, it also waits until both are connected.
func (h *Host) StartGateway(line string) {
	h.StopGateway()
	h.Gateway = h.Start(line)
	lab.Eventually(h.Lab.T, time.Minute, func() string {
		for _, g := range []*Host{h, h.Peer} {
			if g.Gateway == nil {
				continue
			}
			var s engine.Status
			out, _ := g.shell("sheaf status --json").CombinedOutput()
			if json.Unmarshal(out, &s) != nil || (h.Peer.Gateway != nil && !s.Peers[0].Up) {
				return fmt.Sprintf("%s: after %s: %s", g.Name, line, out)
			}
		}
		return ""
	})
}

// NewGateways returns two hosts that are connected by a WAN link.
func NewGateways(l *lab.Lab) (near, far *Host) {
	near, far = New(l, "near"), New(l, "far")
	near.Peer, far.Peer = far, near
	for i, h := range []*Host{near, far} {
		port := "to-" + h.Name
		h.IP("link add wan0 type veth peer name "+port+" netns "+l.WAN.Namespace,
			"link set wan0 up", fmt.Sprintf("addr add 192.0.2.%d/24 dev wan0", i+1))
		l.WAN.IP("link set " + port + " master br0 up")
		l.Sites = append(l.Sites, &lab.Site{Router: h.Node, Port: port})
	}
	return near, far
}
