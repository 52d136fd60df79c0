//go:build linux

package tun

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"sheaf/netstack/internal/nettest"
)

// These queries of "ip route get" stand for a device's packets, with and without the mark of a multi-WAN manager.
const (
	fromDevice4 = " from 10.1.0.9 iif lan"
	fromDevice6 = " from fd01::9 iif lan"
	marked      = " mark 0x200"
)

// prohibited is what routeOf returns for a packet that meets a barrier.
const prohibited = "RTNETLINK answers: Permission denied\n"

// repin does what WatchPolicy does after a change, and checks that a further update would change nothing.
func repin(t *testing.T, d *Interface) {
	t.Helper()
	d.updatePins()
	must(t, d.pinErr)
	before := pinRules(t)
	d.updatePins()
	if after := pinRules(t); after != before {
		t.Errorf("a second update has changed the rules from\n%s\nto\n%s", before, after)
	}
}

// pinRules returns the lines of "ip rule" that belong to pins.
func pinRules(t *testing.T) (lines string) {
	t.Helper()
	out, err := exec.Command("sh", "-c", "ip rule && ip -6 rule").Output()
	must(t, err)
	for line := range strings.Lines(string(out)) {
		if strings.Contains(line, "proto 115") {
			lines += line
		}
	}
	return lines
}

func TestPins(t *testing.T) {
	const device, device6 = "10.2.0.9" + fromDevice4, "fd02::9" + fromDevice6
	const filtered = "10.2.0.9 from 10.1.0.7 iif lan"
	for name, test := range map[string]struct {
		prefixes []string
		commands string
		// The first queries must lead into the tunnel, and the second must keep the result that they have without pins.
		tunnelled, kept, discarded []string
	}{
		"source":        {commands: "rule add pref 2002 from 10.1.0.0/24 lookup 52", tunnelled: []string{device}, kept: []string{"10.3.0.9" + fromDevice4}},
		"mark":          {commands: "rule add pref 2002 fwmark 0x200/0x3f00 lookup 52", tunnelled: []string{device + marked, "10.2.0.9" + marked}},
		"IPv6":          {commands: "-6 rule add pref 2002 iif lan lookup 52", tunnelled: []string{device6}, kept: []string{"fd03::9" + fromDevice6}},
		"early rule":    {commands: "rule add pref 100 lookup 52", tunnelled: []string{device, "10.2.0.9"}},
		"earliest rule": {commands: "rule add pref 3 lookup 52", tunnelled: []string{device}},
		"no priority":   {commands: "rule add lookup 52;rule add iif lan lookup 52", tunnelled: []string{device}},
		"wider route":   {commands: "route add 10.0.0.0/8 dev vpn table 54;rule add pref 5270 lookup 54", tunnelled: []string{device}},
		"wider rule":    {commands: "rule add pref 5270 to 10.0.0.0/8 lookup 52", tunnelled: []string{device}},
		"copied routes": {commands: "route add 10.2.0.0/24 dev sheaf0 table 54;rule add pref 2001 lookup 52;rule add pref 2002 lookup 54", tunnelled: []string{device}},
		"kill switch":   {commands: "rule add pref 2002 iif lan lookup 52;rule add pref 2003 iif lan prohibit", tunnelled: []string{device}},
		"narrower VPN": {
			commands:  "rule add pref 2002 from 10.1.0.8/29 lookup 52;rule add pref 2003 iif lan prohibit",
			tunnelled: []string{device}, discarded: []string{filtered},
		},
		"two kill switches": {
			commands: "rule add pref 2001 fwmark 0x200 lookup 54;rule add pref 2002 fwmark 0x200 unreachable;" +
				"rule add pref 2003 iif lan lookup 52;rule add pref 2004 iif lan blackhole",
			tunnelled: []string{device}, discarded: []string{device + marked},
		},
		"kill switch in the table": {commands: "route add blackhole default metric 9 table 52;rule add pref 2002 iif lan lookup 52", tunnelled: []string{device}},

		"VPN is down":      {commands: "rule add pref 2002 iif lan lookup 54;rule add pref 2003 iif lan prohibit", tunnelled: []string{"10.2.0.9"}, kept: []string{device}},
		"uplinks are down": {commands: "rule add pref 2062 fwmark 0x200 unreachable", tunnelled: []string{device}, kept: []string{device + marked}},
		"filter behind an empty table": {
			commands:  "rule add pref 220 lookup 220;rule add pref 2000 from 10.1.0.7 to 10.0.0.0/8 prohibit",
			tunnelled: []string{device}, kept: []string{filtered},
		},
		"filter behind a default route": {
			commands:  "rule add pref 220 lookup 52;rule add pref 2000 from 10.1.0.7 to 10.0.0.0/8 prohibit",
			tunnelled: []string{device}, kept: []string{"10.3.0.9 from 10.1.0.7 iif lan"}, discarded: []string{filtered},
		},
		"filter in IPv6": {
			commands:  "-6 rule add pref 220 lookup 220;-6 rule add pref 2000 from fd01::7 blackhole",
			tunnelled: []string{device6}, discarded: []string{"fd02::9 from fd01::7 iif lan"},
		},
		"filter in a table": {
			commands:  "route add prohibit default table 54;rule add pref 2000 from 10.1.0.7 lookup 54",
			tunnelled: []string{device}, kept: []string{filtered},
		},
		"table that discards one prefix": {
			prefixes:  []string{"10.2.0.0/24", "192.168.2.0/24"},
			commands:  "route add blackhole 10.0.0.0/8 table 52;rule add pref 2002 iif lan lookup 52",
			tunnelled: []string{"192.168.2.9" + fromDevice4}, discarded: []string{device},
		},
		"rules without room before them": {
			commands: "rule add pref 1 iif lan lookup 54;rule add pref 2 iif lan prohibit;rule add pref 5000 oif vpn lookup 52;route add default dev vpn",
			kept:     []string{device, "198.51.100.1" + fromDevice4},
		},
		"kill switch behind the earliest rule": {
			commands:  "rule add pref 1 iif lo lookup 54;rule add pref 2002 iif lan lookup 52;rule add pref 2003 iif lan prohibit",
			tunnelled: []string{device},
		},
		"numbered from one": {commands: "rule add pref 1 lookup 54;rule add pref 2 lookup 55;rule add pref 3 lookup 52", tunnelled: []string{device}},
		"kill switch behind a goto": {
			commands:  "rule add pref 2000 fwmark 7 goto 2002;rule add pref 2002 iif lan lookup 52;rule add pref 2003 iif lan prohibit",
			tunnelled: []string{device},
		},
		"filter for one server": {commands: "rule add pref 2002 iif lan lookup 52;rule add pref 2003 to 10.2.0.10 prohibit", tunnelled: []string{device}, discarded: []string{"10.2.0.10" + fromDevice4}},
		"default route for one source": {
			commands:  "-6 route add default from fd01::8/125 dev vpn table 54;-6 rule add pref 2002 iif lan lookup 54;-6 rule add pref 2003 iif lan prohibit",
			tunnelled: []string{device6}, kept: []string{"fd02::9 from fd01::7 iif lan"},
		},
		"guard for private ranges": {commands: "rule add pref 2002 iif lan lookup 52;rule add pref 2003 to 10.0.0.0/8 unreachable", tunnelled: []string{device}},
		"kill switch and a thrown LAN": {
			prefixes:  []string{"10.0.0.0/8", "fd02::/64"},
			commands:  "route add throw 10.1.0.0/24 table 52;rule add pref 2002 lookup 52;rule add pref 2003 iif lan prohibit",
			tunnelled: []string{device},
		},
		"filter with an exception": {
			commands: "rule add pref 220 lookup 220;rule add pref 1999 from 10.1.0.7 to 10.2.0.10 lookup main;" +
				"rule add pref 2000 from 10.1.0.7 to 10.0.0.0/8 prohibit",
			tunnelled: []string{device, "10.2.0.10 from 10.1.0.7 iif lan"}, kept: []string{filtered},
		},

		"specific route":    {commands: "rule add pref 5270 lookup 53;rule add pref 5271 lookup 52", tunnelled: []string{device}, kept: []string{"10.2.0.10"}},
		"specific in IPv6":  {commands: "-6 route add fd02::10 dev vpn table 52;-6 rule add pref 50 lookup 52", tunnelled: []string{device6}, kept: []string{"fd02::10"}},
		"same route":        {commands: "route add 10.2.0.0/24 dev vpn table 52;rule add pref 5270 lookup 52", kept: []string{device}},
		"specific rule":     {commands: "rule add pref 5270 to 10.2.0.20 lookup 52", tunnelled: []string{device}, kept: []string{"10.2.0.20"}},
		"specific in main":  {commands: "route add 10.2.0.64/26 dev lan;rule add pref 2002 lookup 52", tunnelled: []string{device}, kept: []string{"10.2.0.70"}},
		"filter":            {commands: "rule add pref 5000 from 10.1.0.7 prohibit;rule add pref 5270 lookup 52", tunnelled: []string{device}, kept: []string{"10.2.0.9 from 10.1.0.7 iif lan"}},
		"transparent proxy": {commands: "route add local default dev lo table 54;rule add pref 5000 fwmark 0x200 lookup 54", tunnelled: []string{device}, kept: []string{device + marked}},
		"bound socket":      {commands: "rule add pref 5000 oif vpn lookup 52", tunnelled: []string{device}, kept: []string{"10.2.0.9 oif vpn"}},
		"rule beside pins":  {commands: "rule add pref 999 to 10.2.0.10 prohibit;rule add pref 5270 lookup 53", kept: []string{"10.2.0.10"}},
		"prefix inside a foreign route": {
			prefixes:  []string{"10.0.0.0/8", "10.2.0.0/24"},
			commands:  "route add 10.2.0.0/16 dev vpn table 52;rule add pref 5270 lookup 52",
			tunnelled: []string{device, "10.3.0.9"}, kept: []string{"10.2.1.9", "10.2.255.9"},
		},
		"replies on an uplink under a default route": {
			prefixes:  []string{"0.0.0.0/0", "::/0"},
			commands:  "rule add pref 2002 from 203.0.113.0/24 lookup 52;rule add pref 2003 from 10.1.0.0/24 lookup 52",
			tunnelled: []string{device, "10.2.0.9", "10.2.0.9 from 10.1.0.1", "10.2.0.9 from 203.0.113.7 iif vpn"},
			kept:      []string{"10.2.0.9 from 203.0.113.2"},
		},
		"marked replies on an uplink in a supernet": {
			prefixes:  []string{"10.0.0.0/8", "fd02::/64"},
			commands:  "addr add 10.200.0.2/32 dev vpn;addr add 10.99.0.1/32 dev vpn;rule add pref 2002 fwmark 0x200 lookup 52",
			tunnelled: []string{device + marked, "10.2.0.9" + marked, "10.2.0.9 from 10.99.0.1" + marked},
			kept:      []string{"10.2.0.9 from 10.200.0.2" + marked},
		},
		"uplink outside the prefixes": {
			commands:  "rule add pref 2002 from 203.0.113.2 lookup 52",
			tunnelled: []string{"10.2.0.9 from 203.0.113.2"},
		},
		"default routes": {
			prefixes:  []string{"0.0.0.0/0", "::/0"},
			commands:  "route add 172.0.0.0/8 dev vpn table 52;rule add pref 2002 lookup 52;-6 rule add pref 2002 lookup 52",
			tunnelled: []string{device, device6, "192.168.7.7"}, kept: []string{"198.51.100.1", "2001:db8::1", "172.16.0.1"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			if test.prefixes == nil {
				test.prefixes = []string{"10.2.0.0/24", "fd02::/64"}
			}
			prefixes := nettest.Prefixes(test.prefixes...)
			d := openRouter(t, prefixes[0])
			must(t, d.AddRoute(prefixes[1]))
			repin(t, d)
			ipCommand(t, strings.Split(test.commands, ";")...)
			repin(t, d)
			wantRoute(t, d.Name(), test.tunnelled...)
			wantRoute(t, prohibited, test.discarded...)

			pinned := make(map[string]string)
			for _, query := range test.kept {
				pinned[query] = routeOf(query)
			}
			rules := pinRules(t)
			ipCommand(t, "rule flush protocol 115", "-6 rule flush protocol 115")
			for query, got := range pinned {
				if want := routeOf(query); got != want || got == d.Name() {
					t.Errorf("%s: got %s, want %s as without these rules:\n%s", query, got, want, rules)
				}
			}
		})
	}
}

func TestPinsLastAsLongAsFallbackRoutes(t *testing.T) {
	prefixes := nettest.Prefixes("10.2.0.0/24", "fd02::/64")
	devices := []string{"10.2.0.9" + fromDevice4, "fd02::9" + fromDevice6}
	d := openRouter(t, prefixes[0])
	must(t, d.AddRoute(prefixes[1]))
	ipCommand(t, "rule add pref 2002 lookup 53", "rule add pref 2003 lookup 52", "-6 rule add pref 2003 lookup 52")
	wantDown := func() {
		t.Helper()
		_, err := DropFallbacks(testFallback, nil)
		must(t, err)
		wantRoute(t, "vpn", devices...)
		if left := pinRules(t); left != "" {
			t.Errorf("these rules are left behind:\n%s", left)
		}
	}

	must(t, d.Close())
	wantRoute(t, "refused", "10.2.0.9", "fd02::9")
	wantRoute(t, "vpn", "10.2.0.10")
	wantDown()

	must(t, PutFallbacks(testFallback, prefixes))
	wantRoute(t, "refused", "10.2.0.9", "fd02::9")
	wantDown()
}

func TestWithdrawnRouteWithoutFallbackHasNoPin(t *testing.T) {
	must(t, openRouter(t, netip.MustParsePrefix("10.2.0.0/24")).Close())
	p := netip.MustParsePrefix("10.3.0.0/24")
	d := openTestTUN(t, Config{Addresses: nettest.Prefixes("10.98.0.1/24"), Standby: true})
	ipCommand(t, "route add 10.3.0.0/24 dev lan", "rule add pref 2002 lookup 52")
	must(t, d.AddRoute(p))
	for _, want := range []string{d.Name(), "vpn", d.Name()} {
		must(t, d.SetInstalled(p, want == d.Name()))
		repin(t, d)
		wantRoute(t, want, "10.3.0.9")
	}

	must(t, d.Close())
	wantRoute(t, "vpn", "10.3.0.9")
}

// The tunnel's own packets keep the uplink that the host's rules choose.
func TestExemptPacketsJumpOverPins(t *testing.T) {
	const own = "10.2.0.9 ipproto udp dport 4747"
	d := openRouter(t, netip.MustParsePrefix("10.2.0.0/24"))
	ipCommand(t, "route add default dev lan", "rule add pref 2002 lookup 52")
	repin(t, d)
	d.Exempt(Exemption{Proto: unix.IPPROTO_UDP, Remote: netip.MustParseAddrPort("10.2.0.9:4747")})
	wantRoute(t, "vpn", own)
	wantRoute(t, d.Name(), own+fromDevice4, "10.2.0.9 ipproto udp dport 53")

	must(t, d.Close())
	wantRoute(t, "vpn", own)
	wantRoute(t, "refused", "10.2.0.9")
}

func TestPinsDoNotBlockAnAdoptedServer(t *testing.T) {
	d := openRouter(t, netip.MustParsePrefix("10.2.0.0/24"))
	must(t, d.Refuse(netip.MustParsePrefix("10.3.0.0/24")))
	must(t, d.Steer(netip.MustParseAddrPort("10.3.0.9:1883"), nettest.Prefixes("10.1.0.0/24"), false))
	ipCommand(t, "rule add pref 100 fwmark 7 lookup 52")
	repin(t, d)
	wantRoute(t, d.Name(), "10.3.0.9 ipproto tcp dport 1883"+fromDevice4)
	wantRoute(t, "refused", "10.3.0.9 mark 7")
}

func TestGatewaysSharePins(t *testing.T) {
	outer := openRouter(t, netip.MustParsePrefix("10.0.0.0/8"))
	inner := openTestTUN(t, Config{Addresses: nettest.Prefixes("192.168.98.1/24"), Fallback: testFallback + 1})
	must(t, inner.AddRoute(netip.MustParsePrefix("10.2.0.0/24")))
	ipCommand(t, "route add 10.2.0.0/16 dev vpn table 52", "rule add pref 2002 lookup 52")
	repin(t, outer)
	first := pinRules(t)
	repin(t, inner)
	if second := pinRules(t); second != first {
		t.Errorf("one gateway wants\n%s\nand the other\n%s", first, second)
	}
	wantRoute(t, inner.Name(), "10.2.0.9")
	wantRoute(t, outer.Name(), "10.3.0.9")

	must(t, outer.Close())
	_, err := DropFallbacks(testFallback, nil)
	must(t, err)
	wantRoute(t, inner.Name(), "10.2.0.9")
	wantRoute(t, "vpn", "10.3.0.9")
}

// The kernel takes an exception without a destination for a duplicate of one that has a destination.
func TestWiderExceptionReplacesNarrowerOne(t *testing.T) {
	const filtered = "10.2.0.9 from 10.1.0.7 iif lan"
	d := openRouter(t, netip.MustParsePrefix("10.2.0.0/24"))
	ipCommand(t, "rule add pref 5001 from 10.1.0.7 to 10.2.0.20 prohibit")
	repin(t, d)
	ipCommand(t, "rule add pref 5000 from 10.1.0.7 prohibit")
	repin(t, d)
	if got := routeOf(filtered); got == d.Name() {
		t.Errorf("%s: got %s, want a refusal", filtered, got)
	}

	ipCommand(t, "rule del pref 5000")
	repin(t, d)
	wantRoute(t, d.Name(), filtered)
}

// wg-quick repeats this deletion until its own rule is gone.
func TestWgQuickDeletesOnlyItsOwnRule(t *testing.T) {
	for name, test := range map[string]struct {
		prefix   string
		fallback uint32
	}{
		"subnet":                           {"10.2.0.0/24", testFallback},
		"default route":                    {"0.0.0.0/0", testFallback},
		"default route without a fallback": {"0.0.0.0/0", 0},
	} {
		t.Run(name, func(t *testing.T) {
			d := openRouter(t, netip.MustParsePrefix(test.prefix))
			must(t, d.SetFallback(test.fallback))
			ipCommand(t, "rule add not fwmark 51820 table 52", "rule add table main suppress_prefixlength 0")
			repin(t, d)
			before := pinRules(t)
			wantRoute(t, d.Name(), "10.2.0.9"+fromDevice4)
			ipCommand(t, "rule delete table 52", "rule delete table main suppress_prefixlength 0")
			if after := pinRules(t); after != before {
				t.Errorf("the deletion has changed the pins from\n%s\nto\n%s", before, after)
			}
			wantRoute(t, d.Name(), "10.2.0.9"+fromDevice4)
		})
	}
}

// The pins of a stopped gateway do not follow the host's tables.
func TestVPNThatComesUpLaterGetsNoPacket(t *testing.T) {
	d := openRouter(t, netip.MustParsePrefix("10.2.0.0/24"))
	ipCommand(t, "rule add pref 2002 iif lan lookup 54", "rule add pref 2003 iif lan prohibit")
	must(t, d.Close())
	ipCommand(t, "route add default dev vpn table 54")
	wantRoute(t, prohibited, "10.2.0.9"+fromDevice4)
	wantRoute(t, "vpn", "10.3.0.9"+fromDevice4)
}

// A crash removes the routes and leaves the pins.
func TestPinWithoutARouteHasNoEffect(t *testing.T) {
	for _, prefix := range nettest.Prefixes("10.3.0.0/24", "0.0.0.0/0") {
		t.Run(prefix.String(), func(t *testing.T) {
			must(t, openRouter(t, netip.MustParsePrefix("10.2.0.0/24")).Close())
			d := openTestTUN(t, Config{Addresses: nettest.Prefixes("10.98.0.1/24")})
			ipCommand(t, "route add default dev lan", "rule add pref 2002 lookup 52")
			must(t, d.AddRoute(prefix))
			repin(t, d)
			wantRoute(t, d.Name(), "10.3.0.9")

			must(t, d.device.Close())
			wantRoute(t, "vpn", "10.3.0.9")
		})
	}
}

// manySubnet returns one of many subnets that have gaps between them.
func manySubnet(i int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(128 + i/100), byte(i % 100 * 2), 0}), 24)
}

func TestEverySubnetIsPinned(t *testing.T) {
	const gap, otherLAN, otherVPN = "10.128.1.9", "10.128.3.9", "10.128.101.9"
	for name, test := range map[string]struct {
		subnets  int
		commands string
		maxPins  int
	}{
		// The interface's subnet has a pin too, in each address family.
		"at the bound":   {subnets: maxExactPins - 1, maxPins: maxExactPins + 1},
		"past the bound": {subnets: maxExactPins, maxPins: 20},
		"large hub":      {subnets: 2000, maxPins: 20},
		"wide blackhole": {subnets: 200, commands: "route add blackhole 10.0.0.0/8", maxPins: 202},
	} {
		t.Run(name, func(t *testing.T) {
			d := openRouter(t, manySubnet(0))
			ipCommand(t, "rule add pref 2001 lookup 53", "rule add pref 2002 lookup 52", "route add 10.0.0.0/9 dev lan",
				"route add 10.128.0.0/9 dev lan", "route add 10.128.3.0/24 dev lan", "route add 10.128.101.0/24 dev lan table 53")
			ipCommand(t, strings.FieldsFunc(test.commands, func(r rune) bool { return r == ';' })...)
			for i := 1; i < test.subnets; i++ {
				must(t, d.AddRoute(manySubnet(i)))
			}
			repin(t, d)

			for i := range test.subnets {
				if r, err := d.kernel.lookUp(manySubnet(i).Addr().Next(), flow{proto: unix.IPPROTO_TCP}); r.link != d.index {
					t.Fatalf("%v: got the interface %d and %v, want the tunnel", manySubnet(i), r.link, err)
				}
			}
			wantRoute(t, "vpn", gap, otherLAN)
			wantRoute(t, "lan", otherVPN)
			if got := strings.Count(pinRules(t), "lookup main"); got > test.maxPins {
				t.Errorf("got %d pins, want at most %d", got, test.maxPins)
			}

			must(t, d.Close())
			wantRoute(t, "refused", manySubnet(test.subnets-1).Addr().Next().String())
		})
	}
}

func TestExceptionsForRoutesAreBounded(t *testing.T) {
	supernet := netip.MustParsePrefix("10.128.0.0/9")
	routes := []route{
		{prefix: supernet, table: unix.RT_TABLE_MAIN, link: 1, kind: unix.RTN_UNICAST},
		{prefix: netip.MustParsePrefix("192.168.2.0/24"), table: unix.RT_TABLE_MAIN, link: 1, kind: unix.RTN_UNICAST},
	}
	hostRules := []rule{{family: unix.AF_INET, priority: 2002, action: unix.FR_ACT_TO_TBL, table: 52}}
	for i := range maxForeignRanges + 1 {
		routes = append(routes, route{prefix: manySubnet(i), table: 52, link: 2, kind: unix.RTN_UNICAST})
	}

	for foreign, want := range map[int]int{maxForeignRanges: maxForeignRanges + 3, maxForeignRanges + 1: 1} {
		if got := planPins(routes[:2+foreign], hostRules, map[int]bool{1: true}); len(got) != want {
			t.Errorf("%d routes inside a prefix: got %d rules, want %d", foreign, len(got), want)
		}
	}
}

// The kernel judges random lists of rules with and without the pins.
func TestPinsLetNoDiscardedPacketThrough(t *testing.T) {
	selectors := []string{
		"", "iif lan", "iif lo", "from 10.1.0.7", "from 10.1.0.8/29", "fwmark 0x200", "not fwmark 0x200", "not from 10.1.0.7",
		"to 10.0.0.0/8", "not to 192.168.0.0/16", "ipproto tcp dport 1883", "from 10.1.0.7 to 192.168.0.0/16",
	}
	actions := []string{
		"prohibit", "blackhole", "unreachable", "lookup main", "goto 2004",
		"lookup 52", "lookup 52 suppress_prefixlength 0", "lookup 60", "lookup 61", "lookup 62", "lookup 63", "lookup 64",
	}
	d := openRouter(t, netip.MustParsePrefix("10.2.0.0/24"))
	must(t, d.AddRoute(netip.MustParsePrefix("192.168.2.0/24")))
	ipCommand(t, "route add prohibit default table 61", "route add default dev vpn table 62", "route add throw 10.0.0.0/8 table 62",
		"route add blackhole default table 63", "route add 10.0.0.0/8 dev vpn table 63",
		"route add default dev vpn table 64", "route add throw 10.2.0.0/25 table 64")
	lan, err := d.handle.LinkByName("lan")
	must(t, err)

	var flows []flow
	for _, from := range []netip.Addr{{}, netip.MustParseAddr("10.1.0.7"), netip.MustParseAddr("10.1.0.9")} {
		for _, f := range []flow{{port: 1883}, {port: 80}, {port: 1883, mark: 0x200}} {
			f.proto = unix.IPPROTO_TCP
			f.from = from
			if from.IsValid() {
				f.in = lan.Attrs().Index
			}
			flows = append(flows, f)
		}
	}

	type query struct {
		to netip.Addr
		flow
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		var commands []string
		for priority := 2000; priority < 2005; priority++ {
			action := actions[random.IntN(len(actions))]
			if priority == 2004 && strings.HasPrefix(action, "goto") {
				action = "nop"
			}
			commands = append(commands, fmt.Sprintln("rule add pref", priority, selectors[random.IntN(len(selectors))], action))
		}
		must(t, ruleSet{owns: func(r rule) bool { return 0 < r.priority && r.priority < bypassPriority }}.update(d.kernel))
		ipCommand(t, commands...)

		isDiscarded := map[query]bool{}
		for _, to := range []netip.Addr{netip.MustParseAddr("10.2.0.9"), netip.MustParseAddr("192.168.2.9")} {
			for _, f := range flows {
				_, err := d.kernel.lookUp(to, f)
				isDiscarded[query{to, f}] = err != nil
			}
		}

		d.updatePins()
		must(t, d.pinErr)
		for q, mustDiscard := range isDiscarded {
			r, err := d.kernel.lookUp(q.to, q.flow)
			if err == nil && (mustDiscard || r.link != d.index) {
				t.Fatalf("%+v: got the interface %d, want no leak, and a discard if there is one without pins (%v)\n%s\n%s",
					q, r.link, mustDiscard, strings.Join(commands, ""), pinRules(t))
			}
		}
	}
}
