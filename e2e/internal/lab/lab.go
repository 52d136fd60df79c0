//go:build linux

package lab

import (
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// A Lab is the network of one test. The package documentation draws it.
type Lab struct {
	T     *testing.T
	id    int64  // id is unique within this process.
	Dir   string // Dir holds all files. Its path is short enough for Unix sockets.
	WAN   *Node
	nodes []*Node
	Sites []*Site

	bypass       sync.Once    // bypass ensures that AddBypass sets up its routes once.
	rolesStarted atomic.Int64 // rolesStarted counts the roles that were started.
}

// NamePrefix starts the names of the lab's namespaces and temporary folders.
const NamePrefix = "sheaf-e2e-"

// labs counts the labs that this process has created.
var labs atomic.Int64

// requirements are the programs that the tests run.
var requirements = []string{
	"ip", "tc", "ethtool", "mosquitto", "mosquitto_pub",
	"mosquitto_sub", "tcpdump", "ping", "traceroute", "iperf3", "nft",
}

// Require skips the test unless E2E is set. If it is set, a missing prerequisite fails the test.
func Require(t *testing.T) {
	t.Helper()
	if os.Getenv("E2E") == "" {
		t.Skip("end to end, needs root and real brokers: make e2e")
	}
	if os.Getuid() != 0 {
		t.Fatalf("end to end: needs root for network namespaces and devices")
	}
	if !hostNetwork.IsOpen() {
		t.Fatalf("end to end: the tests are not isolated, because TestMain does not call lab.Main")
	}
	for _, name := range requirements {
		if _, err := exec.LookPath(name); err != nil {
			t.Fatalf("end to end: %s is not installed; "+
				"the Debian packages are mosquitto mosquitto-clients iproute2 ethtool tcpdump iputils-ping traceroute iperf3 nftables",
				name)
		}
	}
	if _, err := os.Stat("/dev/net/tun"); err != nil {
		t.Fatalf("end to end: %v", err)
	}
}

// Seconds returns the duration of a measurement, which is shorter with E2E=quick.
func Seconds(full, quick int) time.Duration {
	if os.Getenv("E2E") == "1" {
		return time.Duration(full) * time.Second
	}
	return time.Duration(quick) * time.Second
}

// New creates the network. Site 2 has the broker, and all other sites have clients. There are no routes
// between the LANs yet.
func New(t *testing.T, sites int) *Lab {
	t.Helper()
	Require(t)
	dir, err := os.MkdirTemp("", NamePrefix)
	if err != nil {
		t.Fatal(err)
	}
	l := &Lab{T: t, id: labs.Add(1), Dir: dir}
	removeStale(t)
	t.Cleanup(l.remove)
	l.WAN = l.AddNode("wan")
	l.WAN.IP("link add br0 type bridge forward_delay 0 mcast_snooping 0", "link set br0 up")
	for i := 1; i <= sites; i++ {
		l.addSite(i)
	}
	return l
}

// Clients returns the first site, which has the clients.
func (l *Lab) Clients() *Site { return l.Sites[0] }

// Broker returns the site that has the broker.
func (l *Lab) Broker() *Site { return l.Sites[1] }

// BrokerAddress is where mosquitto listens.
func (l *Lab) BrokerAddress() netip.AddrPort { return netip.AddrPortFrom(l.Broker().Host4, 1883) }

// remove undoes New, whatever state the lab is in.
func (l *Lab) remove() {
	for _, n := range l.nodes {
		removeNamespace(n.Namespace)
	}
	os.RemoveAll(l.Dir)
}

// removeNamespace kills the processes in a test namespace and deletes the namespace.
func removeNamespace(ns string) {
	out, _ := exec.Command("ip", "netns", "pids", ns).Output()
	for f := range strings.FieldsSeq(string(out)) {
		if pid, err := strconv.Atoi(f); err == nil && pid > 1 {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
	_ = exec.Command("ip", "netns", "del", ns).Run()
	_ = os.RemoveAll(filepath.Join("/etc/netns", ns))
}

// removeStale removes the namespaces of test processes that were killed.
func removeStale(t *testing.T) {
	list, _ := filepath.Glob("/run/netns/" + NamePrefix + "*")
	for _, path := range list {
		ns := filepath.Base(path)
		number, _, _ := strings.Cut(strings.TrimPrefix(ns, NamePrefix), "-")
		pid, err := strconv.Atoi(number)
		if err == nil && syscall.Kill(pid, 0) == syscall.ESRCH {
			t.Logf("removing %s, which an earlier run left behind", ns)
			removeNamespace(ns)
		}
	}
}

// Run runs a program and returns its output.
func (l *Lab) Run(name string, args ...string) string {
	l.T.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		l.T.Fatalf("running %s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// EnableOffloads gives every interface the offloads that a real NIC has. The interfaces'
// counters then no longer show the packets that would be on a cable.
func (l *Lab) EnableOffloads() {
	l.T.Helper()
	enable := func(n *Node, device string) {
		n.Run("ethtool", "-K", device, "tso", "on", "gso", "on", "gro", "on", "tx", "on", "rx", "on")
	}
	for _, s := range l.Sites {
		enable(s.Router, "wan0")
		enable(s.Router, "lan0")
		enable(s.LAN, "eth0")
		enable(l.WAN, s.Port)
	}
}

// WriteLines writes a file into the lab's folder and returns its path.
func (l *Lab) WriteLines(name string, lines ...string) string {
	l.T.Helper()
	path := filepath.Join(l.Dir, name)
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		l.T.Fatal(err)
	}
	return path
}

// OrFatal ends the test at the first error.
func (l *Lab) OrFatal(errs ...error) {
	l.T.Helper()
	for _, err := range errs {
		if err != nil {
			l.T.Fatal(err)
		}
	}
}
