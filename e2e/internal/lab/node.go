//go:build linux

package lab

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/vishvananda/netns"

	"sheaf/internal/testbed/pubsub"
)

// A Node is a machine: a network namespace.
type Node struct {
	Lab       *Lab
	Name      string
	Namespace string
}

// AddNode creates a node that has only a loopback interface.
func (l *Lab) AddNode(name string) *Node {
	l.T.Helper()
	n := &Node{Lab: l, Name: name, Namespace: fmt.Sprintf("%s%d-%d-%s", NamePrefix, os.Getpid(), l.id, name)}
	l.Run("ip", "netns", "add", n.Namespace)
	l.nodes = append(l.nodes, n)
	n.IP("link set lo up")
	n.Sysctl("net.ipv6.conf.all.accept_dad=0", "net.ipv6.conf.default.accept_dad=0")
	return n
}

// Command returns a command that runs on the node. ip execs the program, so the PID is the program's.
func (n *Node) Command(name string, args ...string) *exec.Cmd {
	return exec.Command("ip", append([]string{"netns", "exec", n.Namespace, name}, args...)...)
}

// Run runs a program on the node and returns its output.
func (n *Node) Run(name string, args ...string) string {
	n.Lab.T.Helper()
	out, err := n.Try(name, args...)
	if err != nil {
		n.Lab.T.Fatalf("%s: running %s %s: %v\n%s", n.Name, name, strings.Join(args, " "), err, out)
	}
	return out
}

// Try is like Run, but returns the error instead of failing the test.
func (n *Node) Try(name string, args ...string) (string, error) {
	out, err := n.Command(name, args...).CombinedOutput()
	return string(out), err
}

// addsIPv6Address matches the ip commands that add an IPv6 address.
var addsIPv6Address = regexp.MustCompile(`(?m)^addr add \S*:.*$`)

// IP runs lines of ip commands. An IPv6 address that they add can be used at once.
func (n *Node) IP(lines ...string) {
	n.Lab.T.Helper()
	cmd := exec.Command("ip", "-n", n.Namespace, "-batch", "-")
	// Even with accept_dad=0, an address without this flag is tentative until a worker of the kernel has run.
	batch := addsIPv6Address.ReplaceAllString(strings.Join(lines, "\n"), "$0 nodad")
	cmd.Stdin = strings.NewReader(batch + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		n.Lab.T.Fatalf("%s: ip -batch: %v\n%s\n%s", n.Name, err, batch, out)
	}
}

// Sysctl applies settings of the form NAME=VALUE.
func (n *Node) Sysctl(settings ...string) {
	n.Lab.T.Helper()
	n.Run("sysctl", append([]string{"-q", "-w"}, settings...)...)
}

// SetHosts writes the node's hosts(5) file. Only programs that start after the first call see the file.
func (n *Node) SetHosts(lines string) {
	n.Lab.T.Helper()
	dir := filepath.Join("/etc/netns", n.Namespace) // ip netns exec mounts these files over those in /etc.
	err := os.MkdirAll(dir, 0o755)
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "hosts"), []byte("127.0.0.1 localhost\n"+lines+"\n"), 0o644)
	}
	if err != nil {
		n.Lab.T.Fatal(err)
	}
}

// DisableOffloads disables an interface's offloads, so that its packets match those on a physical link.
func (n *Node) DisableOffloads(device string) {
	n.Lab.T.Helper()
	n.Run("ethtool", "-K", device, "tso", "off", "gso", "off", "gro", "off", "tx", "off", "rx", "off")
}

// Ping runs ping on the node and returns its output. want specifies whether it must succeed or fail.
func (n *Node) Ping(want bool, args ...string) string {
	n.Lab.T.Helper()
	wait := 2 * time.Second
	if want {
		wait = HangGuard
	}
	out, err := n.Try("ping", append([]string{"-c", "3", "-i", "0.1", "-W", fmt.Sprint(wait.Seconds())}, args...)...)
	if (err == nil) != want {
		n.Lab.T.Errorf("%s: ping %v: %v\n%s", n.Name, args, err, out)
	}
	return out
}

// AwaitUnreachable pings an address until a router reports it as unreachable.
func (n *Node) AwaitUnreachable(to netip.Addr) {
	n.Lab.T.Helper()
	Eventually(n.Lab.T, HangGuard, func() string {
		out, _ := n.Try("ping", "-c", "1", "-W", "1", to.String())
		return MissingUnless(strings.Contains(strings.ToLower(out), "unreachable"), out)
	})
}

// Inside calls f on a thread in the node's network namespace. Sockets that f creates stay in that namespace.
func (n *Node) Inside(f func() error) error {
	there, err := netns.GetFromName(n.Namespace)
	if err != nil {
		return err
	}
	defer there.Close()
	return inNamespace(there, f)
}

// Dial lets the test's own process connect from an address of the node.
func (n *Node) Dial(from netip.Addr) pubsub.DialFunc {
	return func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		err = n.Inside(func() error {
			dialer := DialerFrom(from)
			dialer.Timeout = time.Minute // SYNs may be lost
			conn, err = dialer.DialContext(ctx, network, address)
			return err
		})
		return conn, err
	}
}

// AddressAfter returns the address that is n after a.
func AddressAfter(a netip.Addr, n int) netip.Addr {
	for range n {
		a = a.Next()
	}
	return a
}

// DialerFrom returns a dialer with the source address a.
func DialerFrom(a netip.Addr) *net.Dialer {
	return &net.Dialer{Timeout: HangGuard, LocalAddr: &net.TCPAddr{IP: a.AsSlice()}}
}

// Retransmissions returns how many TCP segments the node's kernel has sent again.
func (n *Node) Retransmissions() (segments uint64) {
	_, rest, _ := strings.Cut(n.Run("nstat", "-asz", "TcpRetransSegs"), "TcpRetransSegs")
	_, err := fmt.Sscan(rest, &segments)
	n.Lab.OrFatal(err)
	return segments
}

// Listen opens a TCP listener on the node, in the test's own process. It is closed when the test ends.
func (n *Node) Listen(at netip.AddrPort) (listener net.Listener) {
	n.Lab.T.Helper()
	n.Lab.OrFatal(n.Inside(func() (err error) {
		listener, err = net.Listen("tcp", at.String())
		return err
	}))
	n.Lab.T.Cleanup(func() { listener.Close() })
	return listener
}

// AwaitListening waits until the node has a TCP listener at "ADDRESS:PORT" or ":PORT".
func (n *Node) AwaitListening(at string) {
	n.Lab.T.Helper()
	Eventually(n.Lab.T, 2*HangGuard, func() string {
		if n.Run("ss", "-Hltn", "src", at) != "" {
			return ""
		}
		time.Sleep(200 * time.Millisecond) // Frequent polling would take CPU time from the starting server.
		return "nothing listens at " + at
	})
}
