//go:build linux

package tun

import (
	"bytes"
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"

	"sheaf/netstack/internal/nettest"
	"sheaf/parsers/ip"
)

func detach(t *testing.T, d *Interface) *os.File {
	t.Helper()
	f, err := d.Detach()
	must(t, err)
	t.Cleanup(func() { f.Close() })
	return f
}

// reopen does what the two processes of a restart do, up to the new one's first route.
func reopen(t *testing.T, d *Interface, cfg Config) *Interface {
	t.Helper()
	cfg.Kept = detach(t, d)
	defer cfg.Kept.Close()
	return openTestTUN(t, cfg)
}

func routesAndRules(t *testing.T) string {
	t.Helper()
	out, err := exec.Command("sh", "-c", "ip rule; ip -6 rule; ip route show table all | grep -v fe80").Output()
	must(t, err)
	return string(out)
}

func routerConfig() Config {
	return Config{Addresses: nettest.Prefixes("10.99.0.1/24", "fd99::1/64"), Fallback: testFallback}
}

func TestRestartChangesNoRouteOrRule(t *testing.T) {
	hub := Exemption{Proto: ip.UDP, Remote: netip.MustParseAddrPort("10.2.0.7:4747")}
	blocks := Blocks{adopted4: sources4}
	old := openSteering(t)
	old.Exempt(hub)
	must(t, old.Block(blocks))

	want := routesAndRules(t)
	check := func(step string, err error) {
		t.Helper()
		must(t, err)
		if got := routesAndRules(t); got != want {
			t.Fatalf("after %s, the host has:\n%s\nwant:\n%s", step, got, want)
		}
	}

	cfg := routerConfig()
	cfg.Kept = detach(t, old)
	if err := old.Steer(adopted4, nil, false); !errors.Is(err, os.ErrClosed) {
		t.Errorf("Steer after Detach: got %v, want os.ErrClosed", err)
	}
	check("Detach and Close", old.Close())

	d := openTestTUN(t, cfg)
	check("Open", cfg.Kept.Close())
	d.Exempt(hub)
	check("AddRoute", d.AddRoute(netip.MustParsePrefix("10.2.0.0/24")))
	check("DropKeptRoutes", d.DropKeptRoutes())
	check("the first server", d.Steer(adopted4, sources4, false))
	check("the second server", d.Steer(adopted6, sources6, false))
	check("Block", d.Block(blocks))
	check("DropKeptSteering", d.DropKeptSteering())
	awaitNoFaults(t, d, 0)
}

func TestKeptInterfaceKeepsItsQueue(t *testing.T) {
	nettest.EachMode(t, func(t *testing.T, offload bool) {
		nettest.EnterNamespace(t)
		cfg := Config{Addresses: nettest.Prefixes("10.2.0.1/24"), Offload: offload}
		cfg.Kept = detach(t, openTestTUN(t, cfg))
		sent := sendNumbers(t, nettest.Server4, 100, 10)

		var got []byte
		for _, p := range nettest.ReadPackets(t, openTestTUN(t, cfg), len(sent), forServer) {
			got = append(got, checkedUDP(t, p)...)
		}
		if !bytes.Equal(got, sent) {
			t.Errorf("the new process read the payloads %v, want %v", got, sent)
		}
	})
}

func TestNewConfigurationDecidesOnAKeptInterface(t *testing.T) {
	old := openSteering(t)
	must(t, old.AddRoute(netip.MustParsePrefix("10.3.0.0/24")), old.AddRoute(netip.MustParsePrefix("fd03::/64")))
	old.Exempt(Exemption{Proto: ip.UDP, Remote: netip.MustParseAddrPort("10.3.0.7:4747")})
	ipCommand(t, "route add 10.9.0.0/24 dev sheaf0", "addr add 10.98.0.1/24 dev sheaf0", "addr add 169.254.7.7/16 dev sheaf0 scope link")

	cfg := routerConfig()
	cfg.Addresses = nettest.Prefixes("10.99.0.1/24", "10.97.0.1/24", "fd97::1/64")
	cfg.MTU = 1300
	cfg.Metric = 50
	d := reopen(t, old, cfg)
	must(t, d.AddRoute(netip.MustParsePrefix("10.2.0.0/24")), d.DropKeptRoutes())
	must(t, d.Steer(adopted4, sources4, false), d.DropKeptSteering())

	link, err := netlink.LinkByIndex(old.index)
	must(t, err)
	addresses, err := d.globalAddresses(link)
	must(t, err)
	if !slices.Equal(addresses, cfg.Addresses) || link.Attrs().MTU != cfg.MTU {
		t.Errorf("got addresses %v and MTU %d, want %v and %d", addresses, link.Attrs().MTU, cfg.Addresses, cfg.MTU)
	}
	const want = "10.2.0.0/24 10.9.0.0/24 10.97.0.0/24 10.99.0.0/24 169.254.0.0/16 fd97::/64"
	if got := kernelRoutes(t, link); got != want {
		t.Errorf("got the routes %s, want %s", got, want)
	}
	wantRoute(t, "sheaf0", fromDevice+mqtt)
	wantRoute(t, "vpn", "2001:db8::2 from fd01::10 iif lan"+mqtt)
	wantNoBypass(t)
	awaitNoFaults(t, d, 0)
}

func TestKeptStandbyRouteStaysOnlyIfItIsInstalledAgain(t *testing.T) {
	cfg := routerConfig()
	cfg.Standby = true
	d := reopen(t, openSite(t), cfg)
	prefixes := nettest.Prefixes("10.2.0.0/24", "10.3.0.0/24")
	for _, p := range prefixes {
		must(t, d.AddRoute(p), d.SetInstalled(p, true))
	}

	d = reopen(t, d, cfg)
	must(t, d.AddRoute(prefixes[0]), d.AddRoute(prefixes[1]))
	wantRoute(t, "sheaf0", "10.2.0.1", "10.3.0.1")
	if !d.HasKeptRoute(prefixes[1]) || d.HasKeptRoute(netip.MustParsePrefix("0.0.0.0/0")) {
		t.Errorf("HasKeptRoute is wrong, want it to know only %v", prefixes)
	}
	must(t, d.SetInstalled(prefixes[0], true), d.DropKeptRoutes())
	wantRoute(t, "sheaf0", "10.2.0.1")
	wantRoute(t, "refused", "10.3.0.1")
}

func TestUnfitKeptInterfaceIsReplaced(t *testing.T) {
	for name, change := range map[string]func(old, next *Config){
		"another name":          func(_, next *Config) { next.Name = "other" },
		"the default name":      func(old, _ *Config) { old.Name = "sheaf0x" },
		"offloads":              func(_, next *Config) { next.Offload = true },
		"another first address": func(_, next *Config) { next.Addresses = nettest.Prefixes("10.99.0.2/24") },
	} {
		t.Run(name, func(t *testing.T) {
			nettest.EnterNamespace(t)
			before, after := routerConfig(), routerConfig()
			change(&before, &after)
			old := openTestTUN(t, before)

			after.Kept = detach(t, old)
			d := openTestTUN(t, after)
			if _, err := netlink.LinkByIndex(old.index); err == nil || d.index == old.index {
				t.Error("the old interface still exists, want a new one in its place")
			}
		})
	}
}

func TestUnusedKeptInterfaceGoesAsAfterACrash(t *testing.T) {
	must(t, detach(t, openSteering(t)).Close())
	wantRoute(t, "refused", "10.2.0.1")
	wantRoute(t, "vpn", fromDevice+mqtt)
}

func TestCloseRemovesKeptRules(t *testing.T) {
	must(t, reopen(t, openSteering(t), routerConfig()).Close())
	if n := steeringRuleCount(t); n != 0 {
		t.Errorf("%d rules of steering are left, want none", n)
	}
}
