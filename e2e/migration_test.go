package e2e

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"
)

// rewrite replaces a text in the configuration of a gateway, which need not run.
func (g *gateway) rewrite(old, with string) {
	t := g.site.gw.lab.t
	t.Helper()
	text, err := os.ReadFile(g.config)
	if err == nil {
		err = os.WriteFile(g.config, []byte(strings.Replace(string(text), old, with, 1)), 0o600)
	}
	if err != nil || !strings.Contains(string(text), old) {
		t.Fatalf("replacing %q: %v\n%s", old, err, text)
	}
}

// connection opens a TCP connection from a client to the broker's host and returns both ends.
func (l *lab) connection(from, to netip.Addr) []net.Conn {
	l.t.Helper()
	var listener net.Listener
	err := l.broker().lan.inside(func() (err error) {
		listener, err = net.Listen("tcp", netip.AddrPortFrom(to, 0).String())
		return err
	})
	if err != nil {
		l.t.Fatal(err)
	}
	defer listener.Close()
	client, err := l.clients().lan.dial(from)(l.t.Context(), "tcp", listener.Addr().String())
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { client.Close() })
	server, err := listener.Accept()
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { server.Close() })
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
	concurrently(t)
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
			sideBySide(t)
			l := newLab(t, 2)
			gateways := l.configure(tunnelOptions{offload: true, fallback: "plain"})
			a, b := gateways[0], gateways[1]
			wider := func(p netip.Prefix) netip.Prefix { return netip.PrefixFrom(p.Addr(), p.Bits()-c.wider).Masked() }
			for i, g := range gateways {
				o := l.sites[1-i]
				g.site.gw.ip(fmt.Sprintf("route add %v via %v %s", wider(o.net4), o.wan4, c.old), fmt.Sprintf("route add %v via %v %s", wider(o.net6), o.wan6, c.old))
				g.site.gw.sysctl(fmt.Sprint("net.ipv4.conf.all.rp_filter=", c.rpFilter))
				g.rewrite("[tun]", "[tun]\n"+c.tun)
			}
			a.site.gw.run("nft", `add table inet seen; add counter inet seen clear; add chain inet seen pass { type filter hook forward priority 0; };
				add rule inet seen pass iifname wan0 counter name clear; add rule inet seen pass oifname wan0 counter name clear`)
			inClear := func() bool {
				return !strings.Contains(a.site.gw.run("nft", "reset counter inet seen clear"), "packets 0 ")
			}
			routes := func(g *gateway) string { return g.site.gw.run("sh", "-c", "ip route; ip -6 route show root fd00::/8") }
			ends := append(l.connection(a.site.host4, b.site.host4), l.connection(a.site.host6, b.site.host6)...)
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
				eventually(t, hangGuard, func() string {
					converse(t, ends, what, c.begins)
					return missingUnless(!inClear(), what+": packets go in the clear")
				})
			}
			a.start()
			eventually(t, hangGuard, func() string {
				s, err := a.status()
				return missingUnless(err == nil && s.Peers[0].Plain && len(s.Faults) == 0, fmt.Sprint("status: ", err, s.Faults))
			})
			plain("one gateway")
			b.start()
			tunnelled("both")
			if faults := a.mustStatus().Faults; len(faults) > 0 || c.tun != "" && strings.Count(routes(a), "metric 99") != 4 {
				t.Errorf("faults %q\n%s", faults, routes(a))
			}
			if c.rpFilter == 1 {
				a.diagnosed("FAIL rp_filter strict on wan0", "rp_filter=2")
			} else {
				a.diagnosed(noProblems, "")
			}
			for _, m := range []struct {
				name         string
				harm, repair func()
			}{
				{"the caller stopped", a.terminate, a.start},
				{"the listener stopped", b.terminate, b.start},
				{"the caller killed", a.kill, a.start},
				{"the listener killed", b.kill, b.start},
				{"the tunnel blocked", func() { b.site.gw.run("nft", blockTunnel) }, func() { b.site.gw.run("nft", "delete table inet block") }},
			} {
				m.harm()
				plain(m.name)
				m.repair()
				tunnelled("after " + m.name)
			}
			a.terminate()
			b.kill()
			plain("no gateway")
			if after := routes(a) + routes(b); after != before {
				t.Errorf("the routes were\n%s\nand are\n%s", before, after)
			}

			// By default, nothing leaves unencrypted. The gateway either refuses to start or rejects the packets.
			a.rewrite(`fallback = "plain"`, "")
			a.start()
			want := map[bool]string{true: `fallback = "plain"`, false: "sheaf is up"}[c.wider == 0]
			eventually(t, hangGuard, func() string { return missingUnless(strings.Contains(a.log.String(), want), "no "+want) })
			if c.wider > 0 {
				a.site.lan.ping(false, "-W", "0.3", b.site.host4.String())
				a.site.lan.ping(false, "-W", "0.3", b.site.host6.String())
			}
		})
	}
}
