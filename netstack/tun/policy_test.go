//go:build linux

package tun

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/netstack/internal/nettest"
)

// openRouter makes a gateway with clients on lan and a second uplink, vpn.
func openRouter(t *testing.T, prefix netip.Prefix) *Interface {
	nettest.EnterNamespace(t)
	setSysctl(t, "ipv4/ip_forward", "1")
	setSysctl(t, "ipv4/conf/all/rp_filter", "0")
	setSysctl(t, "ipv4/conf/default/rp_filter", "0")
	setSysctl(t, "ipv6/conf/all/forwarding", "1")
	ipCommand(t, "link add lan type veth peer name vpn", "link set lan up", "link set vpn up",
		"addr add 10.1.0.1/24 dev lan", "addr add fd01::1/64 dev lan nodad", "addr add 203.0.113.2/24 dev vpn",
		"route add default dev vpn table 52", "-6 route add default dev vpn table 52", "route add 10.2.0.10 dev vpn table 53")
	d := openTestTUN(t, Config{Addresses: nettest.Prefixes("10.99.0.1/24", "fd99::1/64"), Fallback: testFallback})
	must(t, d.AddRoute(prefix))
	return d
}

func TestFindDetours(t *testing.T) {
	const own, forwarded = "this host's packets to 10.2.0.1 leave by vpn (table 52)", "from 10.1.0.128 on lan to 10.2.0.1 leave by vpn"
	for _, test := range []struct{ prefix, rules, want string }{
		{"10.2.0.0/24", "", ""},
		{"10.2.0.0/24", "rule add pref 5270 lookup 52", own},
		{"10.2.0.0/24", "rule add pref 1 lookup 52", own},
		{"10.2.0.0/24", "rule add pref 40000 lookup 52", ""},
		{"10.2.0.0/24", "rule add pref 100 iif lan lookup 52", forwarded},
		{"10.2.0.0/24", "rule add pref 100 from 10.1.0.77 lookup 52", "from 10.1.0.77 on lan"},
		{"10.2.0.0/24", "rule add pref 100 from 10.99.0.1 lookup 52", own},
		{"10.2.0.0/24", "rule add pref 100 to 10.2.0.20 lookup 52", "to 10.2.0.20 leave"},
		{"10.2.0.0/24", "rule add pref 100 lookup 53", "to 10.2.0.10 leave"},
		{"10.2.0.0/24", "rule add pref 100 ipproto tcp dport 1883 lookup 52", own},
		{"10.2.0.0/24", "rule add pref 100 fwmark 0x200/0x3f00 lookup 52", "to 10.2.0.1 with the firewall mark 0x200 leave by vpn"},
		{"10.2.0.0/24", "rule add pref 100 fwmark 7 lookup main;rule add pref 101 fwmark 7 unreachable", ""},
		{"10.2.0.0/24", "rule add pref 100 fwmark 1 lookup 54;route add local default dev lo table 54", ""},
		{"10.2.0.0/24", "rule add pref 100 uidrange 1000-1001 lookup 52", own},
		{"10.2.0.0/24", "rule add pref 100 prohibit", "priority 100 overrides the route for 10.2.0.0/24: this host's packets to 10.2.0.1 are discarded"},
		{"10.2.0.0/24", "rule add pref 100 from 10.1.0.77 prohibit", ""},
		{"10.2.0.0/24", "rule add pref 99 lookup 54;rule add pref 100 from 10.1.0.77 prohibit", "priority 100 overrides the route for 10.2.0.0/24: packets from 10.1.0.77 on lan"},
		{"10.2.0.0/24", "rule add pref 99 lookup 54;rule add pref 100 from 10.1.0.77 prohibit;rule add pref 101 fwmark 7 lookup 52", "leave by vpn"},
		{"10.2.0.0/24", "rule add pref 99 lookup 54;rule add pref 100 fwmark 7 blackhole", ""},
		{"10.2.0.0/24", "rule add pref 98 lookup 54;rule add pref 99 fwmark 7 lookup main;rule add pref 100 iif lan blackhole", ""},
		{"10.2.0.0/24", "rule add pref 99 fwmark 7 lookup 54;rule add pref 100 fwmark 7 blackhole", "with the firewall mark 0x7 are discarded"},
		{"10.2.0.0/24", "route add unreachable default table 54;rule add pref 100 iif lan lookup 54", "priority 100 overrides"},
		{"10.2.0.0/24", "rule add pref 100 from 203.0.113.0/24 lookup 52", ""},
		{"10.2.0.0/24", "rule add pref 100 not fwmark 7 lookup 52", own},
		{"10.2.0.0/24", "rule add pref 100 not fwmark 7 lookup 52;rule add pref 99 lookup main suppress_prefixlength 0", ""},
		{"10.3.0.0/24", "rule add pref 100 lookup 53", ""},
		{"10.0.0.0/8", "rule add pref 100 lookup 53", ""},
		{"0.0.0.0/0", "rule add pref 100 lookup 52", "leave by vpn"},
		{"fd02::/64", "rule add pref 100 lookup 52", ""},
		{"fd02::/64", "-6 rule add pref 100 lookup 52", "this host's packets to fd02::1 leave by vpn (table 52)"},
		{"fd02::/64", "-6 rule add pref 100 iif lan lookup 52", "on lan to fd02::1 leave by vpn"},
	} {
		t.Run(test.prefix+" "+test.rules, func(t *testing.T) {
			prefixes := []netip.Prefix{netip.MustParsePrefix(test.prefix)}
			d := openRouter(t, prefixes[0])
			ipCommand(t, strings.FieldsFunc(test.rules, func(r rune) bool { return r == ';' })...)
			found, untested, err := FindDetours(d.Name(), prefixes)
			if err != nil || untested || (len(found) == 0) != (test.want == "") {
				t.Fatalf("got %v, %v, %v; want %q", found, untested, err, test.want)
			}
			for _, detour := range found {
				if !strings.Contains(detour.String(), test.want) {
					t.Errorf("got %q, want %q", detour, test.want)
				}
				ipCommand(t, strings.Split(strings.ReplaceAll(detour.Fix, "ip ", ""), "&&")...)
				if left, _, err := FindDetours(d.Name(), prefixes); err != nil || len(left) > 0 {
					t.Errorf("after %s: %v, %v", detour.Fix, left, err)
				}
			}
		})
	}
}

// The rule that restores a default route must not send the tunnel's own packets into the tunnel.
func TestDetourFixKeepsExemptions(t *testing.T) {
	all := netip.MustParsePrefix("0.0.0.0/0")
	d := openRouter(t, all)
	ipCommand(t, "route add default via 203.0.113.1", "rule add pref 100 iif lan lookup 52")
	d.Exempt(Exemption{Proto: 17, Remote: netip.MustParseAddrPort("192.0.2.2:4747")})
	found, _, err := FindDetours(d.Name(), []netip.Prefix{all})
	if len(found) != 1 {
		t.Fatalf("FindDetours gives %v, %v, want one detour", found, err)
	}
	ipCommand(t, strings.Split(strings.ReplaceAll(found[0].Fix, "ip ", ""), "&&")...)
	if got := routeOf("192.0.2.2 ipproto udp dport 4747"); !strings.Contains(got, "vpn") {
		t.Errorf("after %s: %s", found[0].Fix, got)
	}
}

func TestDetoursOfStoppedGateway(t *testing.T) {
	prefixes := []netip.Prefix{netip.MustParsePrefix("10.2.0.0/24"), netip.MustParsePrefix("10.3.0.0/24")}
	must(t, openRouter(t, prefixes[0]).Close())
	ipCommand(t, "rule add pref 2002 fwmark 7 lookup 52")
	if found, untested, err := FindDetours("", prefixes[:1]); len(found) != 0 || untested || err != nil {
		t.Errorf("the fallback route applies: got %v, %v, %v", found, untested, err)
	}
	ipCommand(t, "rule add pref 99 lookup 52")
	if found, untested, err := FindDetours("", prefixes); len(found) != 1 || !untested || err != nil {
		t.Errorf("one fallback route is overridden and one is missing: got %v, %v, %v", found, untested, err)
	}
}

func TestWatchPolicy(t *testing.T) {
	d := openRouter(t, netip.MustParsePrefix("10.2.0.0/24"))
	keep(t, d)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	reports := make(chan string, 10)
	go d.WatchPolicy(ctx, func(fault string) { reports <- fault })
	await := func(want string) {
		t.Helper()
		select {
		case got := <-reports:
			faults, _ := d.Faults()
			if !strings.Contains(got, want) || (got == "") != (want == "") || (len(faults) == 0) != (want == "") {
				t.Fatalf("got %q and faults %v, want %q", got, faults, want)
			}
		case <-time.After(30 * time.Second):
			t.Fatalf("no report of %q", want)
		}
	}
	// A pin overrides the default route of this table, but not the routes for the prefixes themselves.
	ipCommand(t, "route add 10.2.0.0/24 dev vpn table 52", "route add 10.3.0.0/24 dev vpn table 52", "rule add pref 5270 lookup 52")
	await("run: ip rule add pref 997 to 10.2.0.0/24 lookup main")
	must(t, d.AddRoute(netip.MustParsePrefix("10.3.0.0/24")))
	await("2 routes are affected")
	ipCommand(t, "route flush table 52")
	await("")
}
