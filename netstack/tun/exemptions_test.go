//go:build linux

package tun

import (
	"net/netip"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"sheaf/internal/base/prefixtable"
	"sheaf/netstack/internal/nettest"
	"sheaf/netstack/internal/packet"
	"sheaf/parsers/ip"
)

func awaitRoute(t *testing.T, want, query string) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); routeOf(query) != want && time.Now().Before(deadline); {
		time.Sleep(5 * time.Millisecond)
	}
	wantRoute(t, want, query)
}

func wantNoBypass(t *testing.T) {
	t.Helper()
	out, err := exec.Command("sh", "-c", "ip rule && ip -6 rule && ip route show table all").CombinedOutput()
	if err != nil || strings.Contains(string(out), " 1929379") {
		t.Errorf("ip ends with %v, want success and no table of the bypass in:\n%s", err, out)
	}
}

func TestBypass(t *testing.T) {
	d := openSite(t)
	d.Exempt(Exemption{Proto: ip.UDP, Remote: netip.MustParseAddrPort("203.0.113.1:4747")})
	d.Exempt(Exemption{Proto: ip.TCP, Local: netip.AddrPortFrom(netip.Addr{}, 443)})
	must(t, d.AddRoute(sitePrefix(0)))
	wantNoBypass(t)
	for _, p := range nettest.Prefixes("0.0.0.0/0", "::/0") {
		must(t, d.AddRoute(p))
	}
	hub6 := Exemption{Proto: ip.UDP, Remote: netip.MustParseAddrPort("[2001:db8:1::1]:4747")}
	d.Exempt(hub6)
	const toHub, toHub6 = "203.0.113.1 ipproto udp dport 4747", "2001:db8:1::1 ipproto udp dport 4747"
	wantRoute(t, "wan", toHub, toHub6, "198.51.100.7 ipproto tcp sport 443", "2001:db8:7::7 ipproto tcp sport 443")
	d.Unexempt(hub6)
	setSysctl(t, "ipv4/ip_forward", "1")
	wantRoute(t, "sheaf0", toHub6, "203.0.113.1 ipproto udp dport 53", "203.0.113.2 ipproto udp dport 4747", toHub+" from 10.1.0.9 iif lan")

	keep(t, d)
	for _, step := range [][2]string{
		{"route replace default nexthop via 10.1.0.2 nexthop via 10.1.0.3", "lan"},
		{"route del default", "refused"},
		{"route add default via 198.18.0.1 dev wan onlink", "wan"},
		{"rule del to 203.0.113.1", "wan"},
	} {
		ipCommand(t, step[0])
		awaitRoute(t, step[1], toHub)
	}
	awaitNoFaults(t, d, 0)
	must(t, d.Close())
	wantNoBypass(t)
}

// A needless change would wake the watchers of the routes, and they would ask for the next update without end.
func TestCurrentBypassIsLeftAlone(t *testing.T) {
	d := openSite(t)
	ipCommand(t, "route add blackhole 2001:db8:8::/48")
	ipCommand(t, "route add 2001:db8:9::/48 dev wan pref high")
	ipCommand(t, "route add 198.18.0.0/16 nexthop via 10.1.0.2 nexthop via 10.1.0.3")
	d.Exempt(Exemption{Proto: ip.TCP, Local: netip.AddrPortFrom(netip.Addr{}, 4747)})
	must(t, d.AddRoute(netip.MustParsePrefix("0.0.0.0/0")))
	events, err := openRouteSocket(unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE)
	must(t, err)
	defer events.close()

	d.routing.Lock()
	d.updateBypass()
	d.routing.Unlock()
	events.pending(func(m syscall.NetlinkMessage) {
		if r, _ := parseRoute(m.Data); m.Header.Type == unix.RTM_DELROUTE && r.table == d.bypass.table {
			t.Errorf("the update has deleted the route for %v", r.prefix)
		}
	})
}

func TestPeerRoamsIntoARoute(t *testing.T) {
	d := openSite(t)
	d.Exempt(Exemption{Proto: ip.TCP, Local: netip.AddrPortFrom(netip.Addr{}, 4747)})
	must(t, d.AddRoute(netip.MustParsePrefix("100.64.0.0/16")))
	keep(t, d)
	own := netip.MustParseAddr("192.0.2.2")
	for from, want := range map[string]bool{"192.0.2.2:4747": true, "192.0.2.2:1883": false, "10.1.0.9:4747": false} {
		var h ip.Header
		must(t, h.Parse(packet.AppendReset(nil, netip.MustParseAddrPort(from), netip.MustParseAddrPort("100.64.0.7:5000"), 0)))
		if d.Looped(&h, func(a netip.Addr) bool { return a == own }) != want {
			t.Errorf("from %s: want looped = %v", from, want)
		}
	}
	awaitRoute(t, "wan", "100.64.0.7 ipproto tcp sport 4747")
}

func TestBypassOfCrashedGatewayIsRemoved(t *testing.T) {
	d := openSite(t)
	must(t, d.AddRoute(sitePrefix(0)))
	d.Exempt(Exemption{Proto: ip.UDP, Remote: netip.MustParseAddrPort("10.128.0.1:4747")})
	_, err := DropFallbacks(testFallback, nil)
	wantRoute(t, "wan", "10.128.0.1 ipproto udp dport 4747")
	must(t, err, d.device.Close())
	_, err = DropFallbacks(testFallback, nil)
	must(t, err)
	wantNoBypass(t)
}

func TestExemptionsAreBounded(t *testing.T) {
	x := exemptions{dormant: new(prefixtable.Table[[]Exemption])}
	a := netip.MustParseAddr("10.0.0.0")
	for n := 1; n <= maxDormant+1; n++ {
		a = a.Next()
		e := Exemption{Remote: netip.AddrPortFrom(a, 1)}
		x.add(e, false)
		x.add(e, n <= maxCovered+1)
		if len(x.covered) != min(n, maxCovered) || x.dormant.Len() != (n-1)%maxDormant+1 {
			t.Fatalf("after %d: %d covered, %d dormant", n, len(x.covered), x.dormant.Len())
		}
	}
}
