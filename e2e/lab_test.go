package e2e

import (
	"fmt"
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

	"github.com/vishvananda/netlink"
)

// A lab is the network of one test. The package documentation draws it.
type lab struct {
	t     *testing.T
	id    int64  // id is unique within this process.
	dir   string // dir holds all files. Its path is short enough for Unix sockets.
	wan   *node
	nodes []*node
	sites []*site

	bypass  sync.Once    // bypass ensures that besides sets up its routes once.
	helpers atomic.Int64 // helpers counts the roles that were started.
}

// A node is a machine: a network namespace.
type node struct {
	lab  *lab
	name string
	ns   string
}

// A site is a LAN, with one machine for all its hosts, and its gateway.
type site struct {
	number       int
	lan, gw      *node
	net4, net6   netip.Prefix
	host4, host6 netip.Addr // These are the addresses of one host on the LAN.
	wan4, wan6   netip.Addr
	own4, own6   netip.Addr // These are the gateway's addresses inside the tunnel.
	port         string     // port is the gateway's bridge port in the wan namespace.
}

const namespaces = "sheaf-e2e-"

// labs counts the labs that this process has created.
var labs atomic.Int64

// requirements are the programs that the tests run.
var requirements = []string{"ip", "tc", "ethtool", "mosquitto", "mosquitto_pub", "mosquitto_sub", "tcpdump", "ping", "traceroute", "iperf3", "nft"}

// require skips the test unless E2E is set. If it is set, a missing prerequisite fails the test.
func require(t *testing.T) {
	t.Helper()
	if os.Getenv("E2E") == "" {
		t.Skip("end to end: takes minutes, root and a real broker; run it with make e2e, or E2E=1 or E2E=quick")
	}
	no := t.Fatalf
	if os.Getuid() != 0 {
		no("end to end: needs root for network namespaces and devices")
	}
	for _, name := range requirements {
		if _, err := exec.LookPath(name); err != nil {
			no("end to end: %s is not installed; the Debian packages are mosquitto mosquitto-clients iproute2 ethtool tcpdump iputils-ping traceroute iperf3 nftables", name)
		}
	}
	if _, err := os.Stat("/dev/net/tun"); err != nil {
		no("end to end: %v", err)
	}
}

// seconds returns the duration of a measurement, which is shorter with E2E=quick.
func seconds(full, quick int) time.Duration {
	if os.Getenv("E2E") == "1" {
		return time.Duration(full) * time.Second
	}
	return time.Duration(quick) * time.Second
}

// newLab creates the network. Site 2 has the broker, and all other sites have clients. There are no routes
// between the LANs yet.
func newLab(t *testing.T, sites int) *lab {
	t.Helper()
	require(t)
	dir, err := os.MkdirTemp("", namespaces)
	if err != nil {
		t.Fatal(err)
	}
	l := &lab{t: t, id: labs.Add(1), dir: dir}
	removeStale(t)
	t.Cleanup(l.remove)
	l.wan = l.node("wan")
	l.wan.ip("link add br0 type bridge forward_delay 0 mcast_snooping 0", "link set br0 up")
	for i := 1; i <= sites; i++ {
		l.addSite(i)
	}
	return l
}

func (l *lab) addSite(i int) {
	s := &site{
		number: i,
		net4:   netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(i), 0, 0}), 16),
		net6:   netip.MustParsePrefix(fmt.Sprintf("fd00:%d::/64", i)),
		host4:  netip.AddrFrom4([4]byte{10, byte(i), 0, 10}),
		host6:  netip.MustParseAddr(fmt.Sprintf("fd00:%d::10", i)),
		wan4:   netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}),
		wan6:   netip.MustParseAddr(fmt.Sprintf("fd00:ff::%d", i)),
		own4:   netip.AddrFrom4([4]byte{10, 99, 0, byte(i)}),
		own6:   netip.MustParseAddr(fmt.Sprintf("fd00:99::%d", i)),
		port:   fmt.Sprintf("to-gw%d", i),
	}
	lan := "clients"
	if i == 2 {
		lan = "broker"
		s.net4 = netip.PrefixFrom(s.net4.Addr(), 24)
	}
	s.lan, s.gw = l.node(fmt.Sprintf("%s%d", lan, i)), l.node(fmt.Sprintf("gw%d", i))
	l.sites = append(l.sites, s)

	s.gw.ip(fmt.Sprintf("link add wan0 type veth peer name %s netns %s", s.port, l.wan.ns),
		fmt.Sprintf("link add lan0 type veth peer name eth0 netns %s", s.lan.ns))
	for _, c := range []struct {
		n    *node
		name string
	}{{s.gw, "wan0"}, {s.gw, "lan0"}, {s.lan, "eth0"}, {l.wan, s.port}} {
		c.n.plain(c.name)
	}
	l.wan.ip(fmt.Sprintf("link set %s master br0 up", s.port))
	s.gw.ip("link set lan0 up", "link set wan0 up",
		fmt.Sprintf("addr add 172.16.%d.1/30 dev lan0", i),
		fmt.Sprintf("addr add fd00:16:%d::1/64 dev lan0 nodad", i),
		fmt.Sprintf("addr add %s/24 dev wan0", s.wan4),
		fmt.Sprintf("addr add %s/64 dev wan0 nodad", s.wan6),
		fmt.Sprintf("route add %s via 172.16.%d.2", s.net4, i),
		fmt.Sprintf("route add %s via fd00:16:%d::2", s.net6, i))
	s.gw.sysctl("net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1", "net.ipv4.conf.all.rp_filter=0")
	s.lan.sysctl("net.ipv6.ip_nonlocal_bind=1") // IPv4 can bind to a local prefix without such a setting.
	s.lan.ip("link set eth0 up",
		fmt.Sprintf("addr add %s/32 dev eth0", s.host4),
		fmt.Sprintf("addr add %s/128 dev eth0 nodad", s.host6),
		fmt.Sprintf("addr add 172.16.%d.2/30 dev eth0", i),
		fmt.Sprintf("addr add fd00:16:%d::2/64 dev eth0 nodad", i),
		fmt.Sprintf("route add local %s dev lo", s.net4),
		fmt.Sprintf("route add local %s dev lo", s.net6),
		fmt.Sprintf("route add default via 172.16.%d.1 src %s", i, s.host4),
		fmt.Sprintf("route add default via fd00:16:%d::1 src %s", i, s.host6))
}

// clients and broker are the sites that every lab has.
func (l *lab) clients() *site { return l.sites[0] }
func (l *lab) broker() *site  { return l.sites[1] }

// brokerAddress is where mosquitto listens.
func (l *lab) brokerAddress() netip.AddrPort { return netip.AddrPortFrom(l.broker().host4, 1883) }

// plainRoutes adds or removes routes that cross the WAN without the tunnel, for baseline measurements. Each
// route covers half of a prefix, so it is more specific than the tunnel's route.
func (l *lab) plainRoutes(on bool) {
	do := map[bool]string{true: "add", false: "del"}[on]
	for _, s := range l.sites {
		for _, o := range l.sites {
			if s == o {
				continue
			}
			for _, half := range halves(o.net4) {
				s.gw.ip(fmt.Sprintf("route %s %s via %s", do, half, o.wan4))
			}
			for _, half := range halves(o.net6) {
				s.gw.ip(fmt.Sprintf("route %s %s via %s", do, half, o.wan6))
			}
		}
	}
}

// halves returns the two prefixes that make up p.
func halves(p netip.Prefix) [2]netip.Prefix {
	upper := p.Addr().AsSlice()
	upper[p.Bits()/8] |= 0x80 >> (p.Bits() % 8)
	a, _ := netip.AddrFromSlice(upper)
	return [2]netip.Prefix{netip.PrefixFrom(p.Addr(), p.Bits()+1), netip.PrefixFrom(a, p.Bits()+1)}
}

func (l *lab) node(name string) *node {
	l.t.Helper()
	n := &node{lab: l, name: name, ns: fmt.Sprintf("%s%d-%d-%s", namespaces, os.Getpid(), l.id, name)}
	l.command("ip", "netns", "add", n.ns)
	l.nodes = append(l.nodes, n)
	n.ip("link set lo up")
	n.sysctl("net.ipv6.conf.all.accept_dad=0", "net.ipv6.conf.default.accept_dad=0")
	return n
}

// remove undoes newLab, whatever state the lab is in.
func (l *lab) remove() {
	for _, n := range l.nodes {
		removeNamespace(n.ns)
	}
	os.RemoveAll(l.dir)
}

// removeNamespace kills the processes in a test namespace and deletes the namespace.
func removeNamespace(ns string) {
	out, _ := exec.Command("ip", "netns", "pids", ns).Output()
	for _, f := range strings.Fields(string(out)) {
		if pid, err := strconv.Atoi(f); err == nil && pid > 1 {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
	_ = exec.Command("ip", "netns", "del", ns).Run()
	_ = os.RemoveAll(filepath.Join("/etc/netns", ns))
}

// removeStale removes the namespaces of test processes that were killed.
func removeStale(t *testing.T) {
	list, _ := filepath.Glob("/run/netns/" + namespaces + "*")
	for _, path := range list {
		ns := filepath.Base(path)
		number, _, _ := strings.Cut(strings.TrimPrefix(ns, namespaces), "-")
		pid, err := strconv.Atoi(number)
		if err == nil && syscall.Kill(pid, 0) == syscall.ESRCH {
			t.Logf("removing %s, which an earlier run left behind", ns)
			removeNamespace(ns)
		}
	}
}

// command runs a program and returns its output.
func (l *lab) command(name string, args ...string) string {
	l.t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		l.t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// command returns a command that runs on the node. ip execs the program, so the PID is the program's.
func (n *node) command(name string, args ...string) *exec.Cmd {
	return exec.Command("ip", append([]string{"netns", "exec", n.ns, name}, args...)...)
}

// run runs a program on the node and returns its output.
func (n *node) run(name string, args ...string) string {
	n.lab.t.Helper()
	out, err := n.try(name, args...)
	if err != nil {
		n.lab.t.Fatalf("%s: %s %s: %v\n%s", n.name, name, strings.Join(args, " "), err, out)
	}
	return out
}

// try is like run, but returns the error instead of failing the test.
func (n *node) try(name string, args ...string) (string, error) {
	out, err := n.command(name, args...).CombinedOutput()
	return string(out), err
}

// ip runs lines of ip commands.
func (n *node) ip(lines ...string) {
	n.lab.t.Helper()
	cmd := exec.Command("ip", "-n", n.ns, "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(lines, "\n") + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		n.lab.t.Fatalf("%s: ip -batch: %v\n%s\n%s", n.name, err, strings.Join(lines, "\n"), out)
	}
}

func (n *node) sysctl(settings ...string) {
	n.lab.t.Helper()
	n.run("sysctl", append([]string{"-q", "-w"}, settings...)...)
}

// hosts writes the node's hosts(5) file. Only programs that start after the first call see the file.
func (n *node) hosts(lines string) {
	n.lab.t.Helper()
	dir := filepath.Join("/etc/netns", n.ns) // ip netns exec mounts these files over those in /etc.
	err := os.MkdirAll(dir, 0o755)
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "hosts"), []byte("127.0.0.1 localhost\n"+lines+"\n"), 0o644)
	}
	if err != nil {
		n.lab.t.Fatal(err)
	}
}

// plain disables an interface's offloads, so that its packets match those on a physical link.
func (n *node) plain(device string) {
	n.lab.t.Helper()
	n.run("ethtool", "-K", device, "tso", "off", "gso", "off", "gro", "off", "tx", "off", "rx", "off")
}

// enableOffloads gives every interface the offloads that a real NIC has. The interfaces'
// counters then no longer show the packets that would be on a cable.
func (l *lab) enableOffloads() {
	l.t.Helper()
	enable := func(n *node, device string) {
		n.run("ethtool", "-K", device, "tso", "on", "gso", "on", "gro", "on", "tx", "on", "rx", "on")
	}
	for _, s := range l.sites {
		enable(s.gw, "wan0")
		enable(s.gw, "lan0")
		enable(s.lan, "eth0")
		enable(l.wan, s.port)
	}
}

// A count holds an interface's IP packet and byte counters.
type count struct{ packets, bytes uint64 }

func (c count) sub(o count) count { return count{c.packets - o.packets, c.bytes - o.bytes} }

// ethernet is the length of the Ethernet header, which the interface counters include.
const ethernet = 14

// wanCount returns what the site's gateway sent to and got from the WAN.
func (s *site) wanCount() (sent, got count) {
	s.gw.lab.t.Helper()
	c := s.wanDevice().Statistics
	return count{c.TxPackets, c.TxBytes - ethernet*c.TxPackets}, count{c.RxPackets, c.RxBytes - ethernet*c.RxPackets}
}

// wanDevice returns the current attributes of the gateway's WAN interface.
func (s *site) wanDevice() *netlink.LinkAttrs {
	s.gw.lab.t.Helper()
	var link netlink.Link
	err := s.gw.inside(func() (err error) {
		link, err = netlink.LinkByName("wan0")
		return err
	})
	if err != nil {
		s.gw.lab.t.Fatal(err)
	}
	return link.Attrs()
}

// hangGuard bounds a wait for something that must happen. It is not a performance limit.
const hangGuard = time.Minute

// eventually polls f until it returns "". Any other result describes the unmet condition.
func eventually(t *testing.T, limit time.Duration, f func() string) {
	t.Helper()
	for deadline := time.Now().Add(limit); ; time.Sleep(50 * time.Millisecond) {
		missing := f()
		if missing == "" {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("after %v: %s", limit, missing)
		}
	}
}
