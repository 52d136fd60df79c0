//go:build linux

package tun

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/netstack/internal/nettest"
)

const (
	rejected        = "No route to host"
	deviceToServer6 = "2001:db8::2 from fd01::10 iif lan"
)

var bothBlocks = Blocks{adopted4: sources4, adopted6: sources6}

// wantClientsRoute checks the route of a device and of the host's own programs, over both IP versions.
func wantClientsRoute(t *testing.T, want string) {
	t.Helper()
	wantRoutes(t, map[string]string{
		fromDevice + mqtt: want, deviceToServer6 + mqtt: want, "192.0.2.2" + mqtt: want, "2001:db8::2" + mqtt: want,
	})
}

func TestBlockAppliesOnlyWithoutSteering(t *testing.T) {
	d := openSteering(t)
	must(t, d.Block(bothBlocks))
	wantClientsRoute(t, d.Name())

	must(t, d.Steer(adopted4, nil, false))
	must(t, d.Steer(adopted6, nil, false))
	wantClientsRoute(t, rejected)
	wantRoutes(t, map[string]string{
		fromDevice + " ipproto tcp dport 4747":     "vpn",
		fromDevice + " ipproto udp dport 1883":     "vpn",
		"192.0.2.2 from 10.1.0.200 iif lan" + mqtt: "vpn",
	})

	must(t, d.Steer(adopted4, sources4, false))
	must(t, d.Steer(adopted6, sources6, false))
	wantClientsRoute(t, d.Name())
	if repaired, err := d.Restore(); err != nil || len(repaired) > 0 {
		t.Errorf("Restore has repaired %v with error %v, want neither", repaired, err)
	}

	must(t, d.Close())
	_, err := DropFallbacks(testFallback, nil)
	must(t, err)
	wantClientsRoute(t, rejected)

	released, err := PutBlocks(testFallback, nil)
	if want := []netip.AddrPort{adopted4, adopted6}; err != nil || !slices.Equal(released, want) {
		t.Errorf("PutBlocks has released %v with error %v, want %v", released, err, want)
	}
	wantClientsRoute(t, "vpn")
	if n := steeringRuleCount(t); n != 0 {
		t.Errorf("%d rules are left, want none", n)
	}
}

func TestBlockOutlastsACrash(t *testing.T) {
	d := openSteering(t)
	must(t, d.Block(bothBlocks))
	must(t, d.device.Close())
	wantClientsRoute(t, rejected)
}

// The kernel puts a rule without a priority before the first one, as it does with those of wg-quick.
func TestBlockPutsNoLaterRuleBeforeTheSteering(t *testing.T) {
	for name, block := range map[string]func(*testing.T, *Interface){
		"boot": func(t *testing.T, d *Interface) {
			must(t, d.Close())
			_, err := PutBlocks(testFallback, bothBlocks)
			must(t, err)
		},
		"stop": func(t *testing.T, d *Interface) {
			must(t, d.Block(bothBlocks))
			must(t, d.Close())
		},
	} {
		t.Run(name, func(t *testing.T) {
			block(t, openSteering(t))
			wantClientsRoute(t, rejected)
			ipCommand(t, "rule add not fwmark 51820 lookup 52", "rule add lookup main suppress_prefixlength 0")

			d := openTestTUN(t, Config{Addresses: nettest.Prefixes("10.99.0.1/24", "fd99::1/64"), Fallback: testFallback})
			must(t, d.Steer(adopted4, sources4, false))
			must(t, d.Steer(adopted6, sources6, false))
			must(t, d.Block(bothBlocks))
			wantClientsRoute(t, d.Name())

			// The block must now stay ahead of the VPN's rules.
			must(t, d.Close())
			wantClientsRoute(t, rejected)
		})
	}
}

func TestBlockIsRestored(t *testing.T) {
	for _, damage := range []string{"rule flush pref 116", "route flush proto 115 table all"} {
		t.Run(damage, func(t *testing.T) {
			d := openSteering(t)
			must(t, d.Block(bothBlocks))
			ipCommand(t, damage, "-6 "+damage)
			_, err := d.Restore()
			must(t, err)
			wantClientsRoute(t, d.Name())
			must(t, d.Close())
			wantClientsRoute(t, rejected)
		})
	}
}

// The block of an earlier key would come before the rules that steer.
func TestBlockOfAnotherKeyIsTakenOver(t *testing.T) {
	d := openSteering(t)
	must(t, d.Steer(adopted4, nil, false))
	other := netip.AddrPortFrom(adopted4.Addr(), 1884)
	_, err := PutBlocks(testFallback+1, Blocks{adopted4: sources4, other: sources4})
	must(t, err)

	must(t, d.Steer(adopted4, sources4, false))
	must(t, d.Block(nil))
	wantRoutes(t, map[string]string{fromDevice + mqtt: d.Name(), fromDevice + " ipproto tcp dport 1884": rejected})
}

func TestBlockChangesItsSources(t *testing.T) {
	d := openSteering(t)
	must(t, d.Steer(adopted4, nil, false))
	const fromOutsider = "192.0.2.2 from 10.1.0.200 iif lan"
	for _, step := range []struct{ source, device, outsider string }{
		{"10.1.0.0/25", rejected, "vpn"}, {"0.0.0.0/0", rejected, rejected}, {"10.1.0.128/25", "vpn", rejected},
	} {
		must(t, d.Block(Blocks{adopted4: nettest.Prefixes(step.source)}))
		wantRoutes(t, map[string]string{fromDevice + mqtt: step.device, fromOutsider + mqtt: step.outsider})
	}
}

// A client with TLS still has its direct path while the gateway runs.
func TestDirectConnectionPassesTheBlock(t *testing.T) {
	d := openSteering(t)
	must(t, d.Block(bothBlocks))
	ctx, cancel := context.WithDeadline(t.Context(), time.Time{})
	defer cancel()
	for _, server := range []netip.AddrPort{adopted4, adopted6} {
		_, _ = d.DialDirect(ctx, server) // Only its rules matter.
	}
	wantRoutes(t, map[string]string{
		fromUplink + mqtt: "vpn",
		"2001:db8::2 from 2001:db8:1::2" + mqtt + " sport 15000": "vpn",
	})
}

func TestInspectDirect(t *testing.T) {
	const tailscale = "rule add pref 5210 fwmark 0x80000/0xff0000 lookup main;rule add pref 5250 fwmark 0x80000/0xff0000 unreachable"
	for _, test := range []struct {
		client           netip.Addr
		commands, uplink string
		isHidden         bool
	}{
		{device4.Addr(), "", "vpn", false},
		{device4.Addr(), "rule add pref 220 iif lan lookup 220", "uplink", false},
		{device4.Addr(), "rule add pref 220 fwmark 0x200/0x3f00 lookup 220", "vpn", true},
		{device4.Addr(), "rule add pref 220 fwmark 7 blackhole", "vpn", true},
		{device4.Addr(), "rule add pref 220 fwmark 7 lookup 220;route del default", "", true},
		{device6.Addr(), "-6 rule add pref 220 fwmark 7 lookup 220", "vpn", true},
		{netip.MustParseAddr("10.99.0.1"), "rule add pref 220 fwmark 7 lookup 220", "", true},
		{netip.MustParseAddr("10.99.0.1"), "rule add pref 220 uidrange 1000-1000 lookup 220", "", true},
		{device4.Addr(), "rule add pref 220 uidrange 1000-1000 lookup 220", "vpn", false},
		// These marks cannot change the device's route.
		{device6.Addr(), "rule add pref 220 fwmark 7 lookup 220", "vpn", false},
		{device4.Addr(), "rule add pref 220 fwmark 7 lookup 221", "vpn", false},
		{device4.Addr(), "rule add pref 220 fwmark 7 from 10.1.0.11 lookup 220", "vpn", false},
		{device4.Addr(), "rule add pref 220 fwmark 7 lookup 220;route replace default dev vpn table 220", "vpn", false},
		{device4.Addr(), "rule add pref 220 not fwmark 51820 lookup 220", "uplink", false},
		{device4.Addr(), tailscale + ";rule add pref 5270 lookup 220", "uplink", false},
	} {
		t.Run(test.client.String()+" "+test.commands, func(t *testing.T) {
			d := openSteering(t)
			server := adopted4
			if test.client.Is6() {
				server = adopted6
			}
			ipCommand(t, "link add uplink up type veth peer name far", "link set far up",
				"route add default dev uplink table 220", "-6 route add default dev uplink table 220")
			ipCommand(t, strings.FieldsFunc(test.commands, func(r rune) bool { return r == ';' })...)
			if uplink, isHidden := d.InspectDirect(test.client, server); uplink != test.uplink || isHidden != test.isHidden {
				t.Errorf("got the uplink %q and hidden %v, want %q and %v", uplink, isHidden, test.uplink, test.isHidden)
			}
		})
	}
}
