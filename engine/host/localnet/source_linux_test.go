//go:build linux

package localnet

import (
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"sheaf/internal/testbed/logtest"
	"sheaf/internal/testbed/sandboxed"
)

const localClientsWarning = "take the sites for local clients"

// enterHost gives the test a network namespace that has the given addresses besides loopback.
func enterHost(t *testing.T, addresses ...string) {
	sandboxed.Skip(t, "network namespaces")
	runtime.LockOSThread() // The namespace ends with the thread.
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Skipf("needs root for a network namespace: %v", err)
	}

	sh(t, "ip link set lo up && ip link add eth0 type veth peer name eth1 && ip link set eth0 up")
	for _, a := range addresses {
		sh(t, "ip address add dev eth0 "+a)
	}
}

func sh(t *testing.T, line string) {
	t.Helper()
	if out, err := exec.Command("sh", "-c", line).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", line, err, out)
	}
}

// seenOverTCP returns the address at which a server that listens on one address sees a connection to another.
func seenOverTCP(t *testing.T, n Network, listen, to string) string {
	t.Helper()
	l, err := net.Listen("tcp", net.JoinHostPort(listen, "1883"))
	must(t, err)
	defer l.Close()
	c, err := n.DialTCP(t.Context(), net.JoinHostPort(to, "1883"))
	must(t, err)
	defer c.Close()

	accepted, err := l.Accept()
	must(t, err)
	defer accepted.Close()
	return accepted.RemoteAddr().(*net.TCPAddr).IP.String()
}

// seenOverUDP is like seenOverTCP. It also checks that the client gets the server's answer, and no other datagram.
func seenOverUDP(t *testing.T, n Network, listen, to string) string {
	t.Helper()
	server, err := net.ListenPacket("udp", net.JoinHostPort(listen, "5683"))
	must(t, err)
	defer server.Close()
	c, err := n.RelayUDP(t.Context(), netip.AddrPortFrom(netip.MustParseAddr(to), 5683))
	must(t, err)
	defer c.Close()
	return exchange(t, net.ListenPacket, server, c).(*net.UDPAddr).IP.String()
}

func TestRemoteClientsDoNotComeFromLoopback(t *testing.T) {
	dualStack := []string{"192.0.2.7/24", "fd00::7/64 nodad"}
	for name, test := range map[string]struct {
		addresses        []string
		listen, to, want string
	}{
		"server on loopback":           {dualStack, "127.0.0.1", "127.0.0.1", "192.0.2.7"},
		"server on all addresses":      {dualStack, "", "127.0.0.1", "192.0.2.7"},
		"IPv6 server on loopback":      {dualStack, "::1", "::1", "fd00::7"},
		"IPv6 server on all addresses": {dualStack, "", "::1", "fd00::7"},
		"mapped address":               {dualStack, "127.0.0.1", "::ffff:127.0.0.1", "192.0.2.7"},
		"server elsewhere":             {[]string{"192.0.2.7/24", "198.51.100.7/24"}, "", "198.51.100.7", "198.51.100.7"},
		"IPv4 link-local address":      {[]string{"169.254.7.7/16"}, "127.0.0.1", "127.0.0.1", "169.254.7.7"},
		"no other address":             {nil, "127.0.0.1", "127.0.0.1", "127.0.0.1"},
		"no address of that version":   {dualStack[1:], "127.0.0.1", "127.0.0.1", "127.0.0.1"},
		"only unusable IPv6 addresses": {[]string{"fe80::7/64 nodad", "fd00::7/64"}, "::1", "::1", "::1"},
	} {
		t.Run(name, func(t *testing.T) {
			enterHost(t, test.addresses...)
			var log logtest.Buffer
			n := Network{}.ForRemoteClients(log.Logger())
			tcp, udp := seenOverTCP(t, n, test.listen, test.to), seenOverUDP(t, n, test.listen, test.to)
			if tcp != test.want || udp != test.want {
				t.Errorf("the server sees %s over TCP and %s over UDP, want %s", tcp, udp, test.want)
			}

			wantWarnings := 0
			if netip.MustParseAddr(test.want).IsLoopback() {
				wantWarnings = 1
			}
			if got := strings.Count(log.String(), localClientsWarning); got != wantWarnings {
				t.Errorf("the log has %d warnings, want %d:\n%s", got, wantWarnings, log.String())
			}
		})
	}
}

func TestSourceFollowsTheHostsAddresses(t *testing.T) {
	enterHost(t)
	n := Network{}.ForRemoteClients(slog.New(slog.DiscardHandler))
	for _, step := range [][2]string{
		{"true", "127.0.0.1"},
		{"ip address add 192.0.2.7/24 dev eth0", "192.0.2.7"},
		{"ip address flush dev eth0 && ip address add 192.0.2.8/24 dev eth0", "192.0.2.8"},
	} {
		sh(t, step[0])
		if got := seenOverTCP(t, n, "127.0.0.1", "127.0.0.1"); got != step[1] {
			t.Errorf("after %q, the server sees %s, want %s", step[0], got, step[1])
		}
	}
}

// A bridge's listener sets ip_nonlocal_bind, with which a socket can still be bound to a lost address.
func TestSourceIsGivenUpDespiteNonlocalBind(t *testing.T) {
	for version, c := range map[string]struct{ loopback, before, after, flags string }{
		"ipv4": {"127.0.0.1", "192.0.2.7", "192.0.2.8", ""},
		"ipv6": {"::1", "fd00::7", "fd00::8", " nodad"},
	} {
		t.Run(version, func(t *testing.T) {
			enterHost(t)
			sh(t, "echo 1 >/proc/sys/net/"+version+"/ip_nonlocal_bind")
			n := Network{}.ForRemoteClients(slog.New(slog.DiscardHandler))
			for _, want := range []string{c.before, c.after} {
				sh(t, "ip address flush dev eth0 && ip address add dev eth0 "+want+c.flags)
				if got := n.sources.sourceFor(netip.MustParseAddr(c.loopback)); got.String() != want {
					t.Errorf("the source is %v, want the host's only address, %s", got, want)
				}
			}
		})
	}
}

func TestFirewallBeforeLoopback(t *testing.T) {
	if _, err := exec.LookPath("nft"); err != nil {
		t.Skip("needs nft")
	}
	for rule, want := range map[string]string{
		"ip saddr != 127.0.0.0/8 ip daddr 127.0.0.0/8 reject":      "127.0.0.1",
		"tcp dport != 1883 tcp flags == syn reject with tcp reset": "192.0.2.7",
	} {
		t.Run(rule, func(t *testing.T) {
			enterHost(t, "192.0.2.7/24")
			sh(t, "nft 'table ip filter { chain input { type filter hook input priority 0; "+rule+"; }; }'")
			n := Network{}.ForRemoteClients(slog.New(slog.DiscardHandler))
			if got := seenOverTCP(t, n, "127.0.0.1", "127.0.0.1"); got != want {
				t.Errorf("the server sees %s, want %s", got, want)
			}
		})
	}
}

func TestFailedProbeIsRepeatedRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		enterHost(t, "192.0.2.7/24")
		loopback := netip.MustParseAddr("127.0.0.1")
		blocked := errors.New("blocked")
		p := &sourcePicker{log: slog.New(slog.DiscardHandler), probe: func(source, _ netip.Addr) error {
			if source.IsLoopback() {
				return nil
			}
			return blocked
		}}
		p.sourceFor(loopback)
		blocked = nil

		time.Sleep(blockedTime - 1)
		before := p.sourceFor(loopback)
		time.Sleep(time.Nanosecond)
		if after := p.sourceFor(loopback); before.IsValid() || !after.IsValid() {
			t.Errorf("the source is %v just before the next probe, and then %v; want none, and then one", before, after)
		}
	})
}
