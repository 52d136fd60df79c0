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

	"sheaf/engine/config"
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

// forRemoteClients returns the Network of a gateway with the given tunnel addresses. It closes no connection, because
// its watch runs on another thread, which is outside the test's namespace.
func forRemoteClients(log *slog.Logger, tunnel ...string) Network {
	cfg := config.Config{TUN: new(config.TUN)}
	for _, a := range tunnel {
		cfg.TUN.Address = append(cfg.TUN.Address, config.Prefix{Prefix: netip.MustParsePrefix(a)})
	}

	n := Network{}.ForRemoteClients(&cfg, log)
	n.sources.watch.isUsable = func(netip.Addr) bool { return true }
	return n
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
		"host's own name":              {dualStack, "", "127.0.1.1", "192.0.2.7"},
		"unspecified address":          {dualStack, "127.0.0.1", "0.0.0.0", "192.0.2.7"},
		"unspecified IPv6 address":     {[]string{"fd00::7/64 nodad"}, "::1", "::", "fd00::7"},
		"server elsewhere":             {[]string{"192.0.2.7/24", "198.51.100.7/24"}, "", "198.51.100.7", "198.51.100.7"},
		"IPv4 link-local address":      {[]string{"169.254.7.7/16"}, "127.0.0.1", "127.0.0.1", "169.254.7.7"},
		"no other address":             {nil, "127.0.0.1", "127.0.0.1", "127.0.0.1"},
		"no address of that version":   {dualStack[1:], "127.0.0.1", "127.0.0.1", "127.0.0.1"},
		"only unusable IPv6 addresses": {[]string{"fe80::7/64 nodad", "fd00::7/64"}, "::1", "::1", "::1"},
	} {
		t.Run(name, func(t *testing.T) {
			enterHost(t, test.addresses...)
			var log logtest.Buffer
			n := forRemoteClients(log.Logger())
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

// The address :: stands for both loopback addresses, as the name localhost does, and IPv6 comes first.
func TestLoopbackWithoutASourceIsTriedLast(t *testing.T) {
	for listen, want := range map[string]string{"": "192.0.2.7", "::1": "::1"} {
		t.Run(want, func(t *testing.T) {
			enterHost(t, "192.0.2.7/24")
			var log logtest.Buffer
			got := seenOverTCP(t, forRemoteClients(log.Logger()), listen, "::")
			hasWarned := strings.Contains(log.String(), localClientsWarning)
			if got != want || hasWarned != (want == "::1") {
				t.Errorf("the server sees %s, want %s, and a warning only for loopback; the log is:\n%s", got, want, log.String())
			}
		})
	}
}

func TestTunnelAddressIsPreferred(t *testing.T) {
	if _, err := exec.LookPath("nft"); err != nil {
		t.Skip("needs nft")
	}
	for name, test := range map[string]struct{ tunnel, rule, want string }{
		"usable":        {"10.99.0.1/16", "accept", "10.99.0.1"},
		"absent":        {"10.98.0.1/16", "accept", "192.0.2.7"},
		"other version": {"fd99::1/64", "accept", "192.0.2.7"},
		"blocked":       {"10.99.0.1/16", "ip saddr 10.99.0.0/16 tcp flags == syn reject with tcp reset", "192.0.2.7"},
	} {
		t.Run(name, func(t *testing.T) {
			enterHost(t, "192.0.2.7/24", "10.99.0.1/16", "fd99::1/64 nodad")
			sh(t, "nft 'table ip filter { chain input { type filter hook input priority 0; "+test.rule+"; }; }'")
			n := forRemoteClients(slog.New(slog.DiscardHandler), test.tunnel)
			if got := seenOverTCP(t, n, "127.0.0.1", "127.0.0.1"); got != test.want {
				t.Errorf("the server sees %s, want %s", got, test.want)
			}
		})
	}
}

func TestSocketsAreWatchedUntilTheyClose(t *testing.T) {
	enterHost(t, "192.0.2.7/24")
	n := forRemoteClients(slog.New(slog.DiscardHandler))
	watch := n.sources.watch
	source := netip.MustParseAddr("192.0.2.7")

	seenOverTCP(t, n, "127.0.0.1", "127.0.0.1")
	seenOverUDP(t, n, "127.0.0.1", "127.0.0.1")
	if !watch.forgetIfUnused(source) {
		t.Error("a closed socket is still watched")
	}
}

func TestSocketsEndWithTheirSource(t *testing.T) {
	enterHost(t, "192.0.2.7/24")
	n := forRemoteClients(slog.New(slog.DiscardHandler))
	l, err := net.Listen("tcp", "127.0.0.1:1883")
	must(t, err)
	defer l.Close()

	tcp, err := n.DialTCP(t.Context(), "127.0.0.1:1883")
	must(t, err)
	defer tcp.Close()
	udp, err := n.RelayUDP(t.Context(), netip.MustParseAddrPort("127.0.0.1:5683"))
	must(t, err)
	defer udp.Close()

	n.sources.watch.closeAll(netip.MustParseAddr("192.0.2.7"))
	for _, c := range []net.Conn{tcp, udp} {
		if _, err := c.Write([]byte("message")); !errors.Is(err, net.ErrClosed) {
			t.Errorf("a write over %s returns %v, want a closed socket", c.LocalAddr().Network(), err)
		}
	}
}

func TestSourceFollowsTheHostsAddresses(t *testing.T) {
	enterHost(t)
	n := forRemoteClients(slog.New(slog.DiscardHandler))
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
			n := forRemoteClients(slog.New(slog.DiscardHandler))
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
			n := forRemoteClients(slog.New(slog.DiscardHandler))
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
