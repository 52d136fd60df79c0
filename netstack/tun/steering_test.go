//go:build linux

package tun

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"sheaf/netstack/internal/nettest"
)

var (
	adopted4, adopted6 = netip.MustParseAddrPort("192.0.2.2:1883"), netip.MustParseAddrPort("[2001:db8::2]:1883")
	sources4, sources6 = nettest.Prefixes("10.99.0.1/32", "10.1.0.0/25"), nettest.Prefixes("fd99::1/128", "fd01::/120")
)

// openSteering makes a router whose default routes use vpn, and steers one server of each IP version.
func openSteering(t *testing.T) *Interface {
	d := openRouter(t, netip.MustParsePrefix("10.2.0.0/24"))
	ipCommand(t, "route add default dev vpn", "-6 route add default dev vpn", "addr add 2001:db8:1::2/64 dev vpn nodad")
	must(t, d.CanSteer(adopted4.Addr()))
	must(t, d.CanSteer(adopted6.Addr()))
	must(t, d.Steer(adopted4, sources4, false))
	must(t, d.Steer(adopted6, sources6, false))
	return d
}

func steeringRuleCount(t *testing.T) int {
	out, err := exec.Command("sh", "-c", "ip rule; ip -6 rule").Output()
	must(t, err)
	return strings.Count(string(out), "116:") + strings.Count(string(out), "115:") + strings.Count(string(out), "117:") +
		strings.Count(string(out), "128:")
}

func wantRoutes(t *testing.T, routes map[string]string) {
	t.Helper()
	for query, want := range routes {
		if got, _ := exec.Command("ip", strings.Fields("route get "+query)...).CombinedOutput(); !strings.Contains(string(got), want) {
			t.Errorf("%s: got %s, want %s", query, got, want)
		}
	}
}

const mqtt, fromDevice, fromUplink = " ipproto tcp dport 1883", "192.0.2.2 from 10.1.0.10 iif lan", "192.0.2.2 from 203.0.113.2"

func TestSteer(t *testing.T) {
	d := openSteering(t)
	wantRoutes(t, map[string]string{
		fromDevice + mqtt:                            d.Name(),
		fromDevice + " ipproto tcp dport 1884":       "vpn",
		fromDevice + " ipproto udp dport 1883":       "vpn",
		"192.0.2.2 from 10.1.0.200 iif lan" + mqtt:   "vpn",
		"192.0.2.3 from 10.1.0.10 iif lan" + mqtt:    "vpn",
		"192.0.2.2" + mqtt:                           "src 10.99.0.1",
		fromUplink + mqtt:                            "vpn",
		"2001:db8::2 from fd01::10 iif lan" + mqtt:   d.Name(),
		"2001:db8::2 from fd01::1:10 iif lan" + mqtt: "vpn",
		"2001:db8::2" + mqtt:                         "src fd99::1",
		"2001:db8::2 ipproto tcp dport 4747":         "vpn",
		"2001:db8::2 from 2001:db8:1::2" + mqtt:      "vpn",
	})
	must(t, d.Steer(adopted4, sources4, true))
	wantRoutes(t, map[string]string{fromUplink + mqtt: d.Name()})
	must(t, d.Steer(adopted4, nettest.Prefixes("0.0.0.0/0"), true))
	must(t, d.Steer(adopted4, sources4[:1], false))
	wantRoutes(t, map[string]string{fromUplink + mqtt: "vpn", fromDevice + mqtt: "vpn", "192.0.2.2" + mqtt: d.Name()})
	must(t, d.Steer(adopted4, nil, false))
	wantRoutes(t, map[string]string{"192.0.2.2" + mqtt: "vpn"})
	must(t, d.Close())
	if n := steeringRuleCount(t); n != 0 {
		t.Errorf("%d rules are left", n)
	}
}

func TestSpare(t *testing.T) {
	const fromDevice6 = "2001:db8::2 from fd01::10 iif lan"
	d := openSteering(t)
	steering := steeringRuleCount(t)
	must(t, d.Spare(adopted4, []netip.AddrPort{netip.MustParseAddrPort("10.1.0.10:4000")}))
	must(t, d.Spare(adopted6, []netip.AddrPort{netip.MustParseAddrPort("[fd01::10]:4000")}))
	must(t, d.Steer(adopted4, sources4, false))
	if repaired, err := d.Restore(); err != nil || len(repaired) > 0 {
		t.Errorf("Restore has repaired %v with error %v, want neither", repaired, err)
	}
	wantRoutes(t, map[string]string{
		fromDevice + mqtt + " sport 4000":                         "vpn",
		fromDevice + mqtt + " sport 4001":                         d.Name(),
		"192.0.2.2 from 10.1.0.11 iif lan" + mqtt + " sport 4000": d.Name(),
		fromDevice6 + mqtt + " sport 4000":                        "vpn",
		fromDevice6 + mqtt + " sport 4001":                        d.Name(),
	})

	must(t, d.Spare(adopted6, nil))
	must(t, d.Steer(adopted4, nil, false))
	must(t, d.Steer(adopted4, sources4, false))
	if got := steeringRuleCount(t); got != steering {
		t.Errorf("without exempt clients, there are %d rules, want %d", got, steering)
	}
}

// The rules are read from the kernel's notifications, which keep their order.
func TestExemptionPrecedesTheRulesThatSteer(t *testing.T) {
	d := openSteering(t)
	must(t, d.Steer(adopted4, nil, false))
	var clients []netip.AddrPort
	for port := range uint16(16) {
		clients = append(clients, netip.AddrPortFrom(netip.MustParseAddr("10.1.0.10"), 4000+port))
	}
	must(t, d.Spare(adopted4, clients))
	if err := d.Spare(adopted4, []netip.AddrPort{netip.MustParseAddrPort("10.1.0.10:65535")}); err == nil {
		t.Error("Spare has accepted the port 65535, whose rule would make Steer fail")
	}

	events, err := nl.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_IPV4_RULE)
	must(t, err)
	defer events.Close()
	must(t, d.Steer(adopted4, sources4, false))
	wantRoutes(t, map[string]string{fromDevice + mqtt + " sport 4000": "vpn", fromDevice + mqtt + " sport 5000": d.Name()})

	var priorities []uint32
	for len(priorities) < len(d.steered[adopted4].rules) && !slices.Contains(priorities, SteeringPriority) {
		messages, _, err := events.Receive()
		must(t, err)
		for _, m := range messages {
			r, _ := parseRule(m.Data)
			priorities = append(priorities, r.priority)
		}
	}
	if priorities[0] != landingPriority || slices.Index(priorities, SteeringPriority) <= len(clients) {
		t.Errorf("the rules were added with the priorities %v, want the landing, then all jumps, then the steering", priorities)
	}
}

func TestSpareNewSockets(t *testing.T) {
	d := openSteering(t)
	must(t, d.Spare(adopted4, []netip.AddrPort{netip.AddrPortFrom(netip.IPv4Unspecified(), 0)}))
	wantRoutes(t, map[string]string{
		"192.0.2.2" + mqtt:                "vpn",
		"192.0.2.2 from 10.99.0.1" + mqtt: d.Name(),
		fromDevice + mqtt:                 d.Name(),
	})
}

func TestRedirectLeavesAnExemptClientAlone(t *testing.T) {
	if !redirectsClients {
		t.Skip("only the slim build has rules for a firewall's redirect")
	}
	d := openSteering(t)
	mark := fmt.Sprint(" mark ", markOf(adopted4))
	must(t, d.Spare(adopted4, []netip.AddrPort{netip.MustParseAddrPort("10.1.0.10:4000")}))
	wantRoutes(t, map[string]string{fromDevice + mark: "vpn", "192.0.2.2 from 10.1.0.11 iif lan" + mark: d.Name()})

	must(t, d.Spare(adopted4, nil))
	wantRoutes(t, map[string]string{fromDevice + mark: d.Name()})
}

// A listener in another namespace stands for the server, so a connection succeeds only if it avoids the interface.
func TestDialDirect(t *testing.T) {
	for name, sources := range map[string][]netip.Prefix{
		"uplink outside the sources": sources4,
		"uplink in the sources":      append(nettest.Prefixes("203.0.113.0/24"), sources4...),
	} {
		t.Run(name, func(t *testing.T) {
			d := openSteering(t)
			setSysctl(t, "ipv4/conf/all/rp_filter", "1")
			listenBehindUplink(t)
			must(t, d.Steer(adopted4, sources, false))
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			c, err := d.DialDirect(ctx, adopted4)
			must(t, err)
			defer c.Close()
			must(t, d.Steer(adopted4, sources, false))
			if repaired, err := d.Restore(); err != nil || len(repaired) > 0 {
				t.Errorf("repaired %v, %v", repaired, err)
			}
			port := c.LocalAddr().(*net.TCPAddr).Port
			wantRoutes(t, map[string]string{
				fromDevice + mqtt + " sport 15000":              d.Name(),
				"192.0.2.2" + mqtt + " sport 15000":             d.Name(),
				fromUplink + mqtt + fmt.Sprint(" sport ", port): "uplink",
			})
			if len(sources) > len(sources4) {
				wantRoutes(t, map[string]string{
					fromUplink + mqtt + " sport 14999": d.Name(),
					fromUplink + mqtt + " sport 15999": "uplink",
					fromUplink + mqtt + " sport 16000": d.Name(),
				})
			}
			must(t, d.Close())
			if n := steeringRuleCount(t); n != 0 {
				t.Errorf("%d rules are left", n)
			}
		})
	}
}

// listenBehindUplink replaces the uplink by one that leads to a listener for adopted4 in a namespace of its own.
func listenBehindUplink(t *testing.T) (l net.Listener) {
	ready, linked := make(chan int), make(chan struct{})
	listening := make(chan error)
	go func() {
		runtime.LockOSThread() // The thread ends with the goroutine.
		err := unix.Unshare(unix.CLONE_NEWNET)
		ready <- unix.Gettid()
		<-linked
		for _, command := range []string{"link set far up", "addr add 192.0.2.2/32 dev far", "route add default dev far"} {
			err = cmp.Or(err, exec.Command("ip", strings.Fields(command)...).Run())
		}
		if err != nil {
			listening <- err
			return
		}
		l, err = net.Listen("tcp", adopted4.String())
		if err == nil {
			t.Cleanup(func() { l.Close() })
		}
		listening <- err
	}()
	ipCommand(t, fmt.Sprint("link add uplink type veth peer name far netns ", <-ready), "link set uplink up",
		"addr del 203.0.113.2/24 dev vpn", "addr add 203.0.113.2/24 dev uplink", "route replace default dev uplink")
	close(linked)
	must(t, <-listening)
	return l
}

func TestSteeringIsRestored(t *testing.T) {
	d := openSteering(t)
	for _, damage := range [][]string{nil, {"rule flush pref 116"}, {"route flush table all to 192.0.2.2"}} {
		ipCommand(t, damage...)
		if repaired, err := d.Restore(); err != nil || len(repaired) != len(damage) {
			t.Errorf("after %q: repaired %v, %v", damage, repaired, err)
		}
		wantRoutes(t, map[string]string{fromDevice + mqtt: d.Name()})
	}
}

func TestNeighbourRouteIsRestored(t *testing.T) {
	d := openSteering(t)
	must(t, d.AddNeighbour(netip.MustParseAddr("169.254.20.1")))
	must(t, d.Select(func(netip.Prefix) bool { return false }))
	ipCommand(t, "route del 169.254.20.1")
	if repaired, err := d.Restore(); err != nil || len(repaired) != 1 {
		t.Errorf("repaired %v, %v", repaired, err)
	}
	wantRoutes(t, map[string]string{"169.254.20.1": d.Name()})
}

func TestSteeringBehindAnotherRule(t *testing.T) {
	d := openSteering(t)
	ipCommand(t, "rule add pref 5270 lookup 52")
	must(t, d.Steer(adopted4, sources4, false))
	ipCommand(t, "rule add pref 100 lookup 52")
	if err := d.Steer(adopted4, sources4, false); err == nil || !strings.Contains(err.Error(), "table 52") {
		t.Errorf("got %v", err)
	}
}

func TestRulesOfAKilledGateway(t *testing.T) {
	d := openSteering(t)
	must(t, d.Steer(adopted4, sources4, true))
	rules := steeringRuleCount(t)
	_, err := DropFallbacks(testFallback, nil)
	must(t, err)
	must(t, d.device.Close())
	wantRoutes(t, map[string]string{fromDevice + mqtt: "vpn", "192.0.2.2" + mqtt: "vpn", "2001:db8::2" + mqtt: "vpn"})
	if n := steeringRuleCount(t); n != rules {
		t.Fatalf("%d of the running gateway's %d rules are left", n, rules)
	}
	if servers, err := openTestTUN(t, Config{}).Unsteered(); err != nil || !slices.Equal(servers, []netip.AddrPort{adopted4, adopted6}) {
		t.Errorf("got %v, %v", servers, err)
	}
	_, err = DropFallbacks(testFallback, nil)
	if n := steeringRuleCount(t); n != 0 || err != nil {
		t.Errorf("%d rules are left: %v", n, err)
	}
}
