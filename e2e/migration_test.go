//go:build linux

package e2e

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
)

// openConnection opens a TCP connection from a client to the broker's host and returns both ends.
func openConnection(l *lab.Lab, from, to netip.Addr) []net.Conn {
	l.T.Helper()
	listener := l.Broker().LAN.Listen(netip.AddrPortFrom(to, 0))
	defer listener.Close()
	client, err := l.Clients().LAN.Dial(from)(l.T.Context(), "tcp", listener.Addr().String())
	if err != nil {
		l.T.Fatal(err)
	}
	l.T.Cleanup(func() { client.Close() })
	server, err := listener.Accept()
	if err != nil {
		l.T.Fatal(err)
	}
	l.T.Cleanup(func() { server.Close() })
	return []net.Conn{client, server}
}

// converse sends text in both directions of each connection. begins selects which ends send first: those with
// even indexes, those with odd ones, or both.
func converse(t *testing.T, ends []net.Conn, text string, begins [2]bool) {
	t.Helper()
	var all sync.WaitGroup
	for i, c := range ends {
		all.Go(func() {
			_ = c.SetDeadline(time.Now().Add(time.Minute))
			say := func() { _, _ = io.WriteString(c, text) } // A write error makes the other end's read fail.
			if begins[i%2] {
				say()
			} else {
				defer say()
			}
			got := make([]byte, len(text))
			if _, err := io.ReadFull(c, got); err != nil || string(got) != text {
				t.Errorf("%s: %v heard %q: %v", text, c.LocalAddr(), got, err)
			}
		})
	}
	all.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

// blockTunnel is a rule set that drops the tunnel's packets at the gateway that listens.
const blockTunnel = "table inet block { chain in { type filter hook input priority 0; meta l4proto { tcp, udp } th dport 4747 drop; }; }"

// IPv4 and IPv6 connections that predate the tunnel use it while it is up, and fall back to the old routes
// while it is down. The link is idle during each failure.
func TestMigration(t *testing.T) {
	lab.ParallelUnlimited(t)
	for _, c := range []struct {
		name     string
		wider    int    // wider shortens the old routes' prefixes by this many bits.
		old, tun string // These are extra options for the old routes and for [tun].
		rpFilter int
		begins   [2]bool // begins selects whether the clients and the broker send first.
	}{
		{"same", 0, "", "", 2, [2]bool{true, false}},
		{"less specific", 8, "", "", 2, [2]bool{false, true}},
		{"metric, strict", 0, "metric 100", "metric = 99", 1, [2]bool{true, true}},
	} {
		t.Run(c.name, func(t *testing.T) {
			lab.Parallel(t)
			l := lab.New(t, 2)
			gateways := l.Configure(lab.TunnelOptions{Offload: true, Fallback: "plain"})
			a, b := gateways[0], gateways[1]
			wider := func(p netip.Prefix) netip.Prefix { return netip.PrefixFrom(p.Addr(), p.Bits()-c.wider).Masked() }
			for i, g := range gateways {
				o := l.Sites[1-i]
				g.Site.Router.IP(fmt.Sprintf("route add %v via %v %s", wider(o.Net4), o.WAN4, c.old), fmt.Sprintf("route add %v via %v %s", wider(o.Net6), o.WAN6, c.old))
				g.Site.Router.Sysctl(fmt.Sprint("net.ipv4.conf.all.rp_filter=", c.rpFilter))
				g.ReplaceInConfig("[tun]", "[tun]\n"+c.tun)
			}
			a.Site.Router.Run("nft", `add table inet seen; add counter inet seen clear; add chain inet seen pass { type filter hook forward priority 0; };
				add rule inet seen pass iifname wan0 counter name clear; add rule inet seen pass oifname wan0 counter name clear`)
			inClear := func() bool {
				return !strings.Contains(a.Site.Router.Run("nft", "reset counter inet seen clear"), "packets 0 ")
			}
			routes := func(g *lab.Gateway) string {
				return g.Site.Router.Run("sh", "-c", "ip route; ip -6 route show root fd00::/8")
			}
			ends := append(openConnection(l, a.Site.Host4, b.Site.Host4), openConnection(l, a.Site.Host6, b.Site.Host6)...)
			before := routes(a) + routes(b)
			plain := func(what string) {
				begin := time.Now()
				converse(t, ends, what, c.begins)
				t.Logf("%s: answers after %v", what, time.Since(begin).Round(10*time.Millisecond))
				if !inClear() {
					t.Fatalf("%s: the old routes did not carry", what)
				}
			}
			tunnelled := func(what string) {
				lab.Eventually(t, lab.HangGuard, func() string {
					converse(t, ends, what, c.begins)
					return lab.MissingUnless(!inClear(), what+": packets go in the clear")
				})
			}
			a.Start()
			lab.Eventually(t, lab.HangGuard, func() string {
				s, err := a.Status()
				return lab.MissingUnless(err == nil && s.Peers[0].Plain && len(s.Faults) == 0, fmt.Sprint("status: ", err, s.Faults))
			})
			plain("one gateway")
			b.Start()
			tunnelled("both")
			if faults := a.MustStatus().Faults; len(faults) > 0 || c.tun != "" && strings.Count(routes(a), "metric 99") != 4 {
				t.Errorf("faults %q\n%s", faults, routes(a))
			}
			if c.rpFilter == 1 {
				diagnose(a, "FAIL rp_filter strict on wan0", "rp_filter=2")
			} else {
				diagnose(a, noProblems, "")
			}
			for _, m := range []struct {
				name         string
				harm, repair func()
			}{
				{"the caller stopped", a.Terminate, a.Start},
				{"the listener stopped", b.Terminate, b.Start},
				{"the caller killed", a.Kill, a.Start},
				{"the listener killed", b.Kill, b.Start},
				{"the tunnel blocked", func() { b.Site.Router.Run("nft", blockTunnel) }, func() { b.Site.Router.Run("nft", "delete table inet block") }},
			} {
				m.harm()
				plain(m.name)
				m.repair()
				tunnelled("after " + m.name)
			}
			a.Terminate()
			b.Kill()
			plain("no gateway")
			if after := routes(a) + routes(b); after != before {
				t.Errorf("the routes were\n%s\nand are\n%s", before, after)
			}

			// By default, nothing leaves unencrypted. The gateway either refuses to start or rejects the packets.
			a.ReplaceInConfig(`fallback = "plain"`, "")
			a.Start()
			want := map[bool]string{true: `fallback = "plain"`, false: "sheaf is up"}[c.wider == 0]
			a.AwaitOutput(want)
			if c.wider > 0 {
				a.Site.LAN.Ping(false, "-W", "0.3", b.Site.Host4.String())
				a.Site.LAN.Ping(false, "-W", "0.3", b.Site.Host6.String())
			}
		})
	}
}
