//go:build linux

package tun

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

var device4, device6 = netip.MustParseAddrPort("10.1.0.10:4000"), netip.MustParseAddrPort("[fd01::10]:4000")

// Only the device's table leads to the listener.
func TestDirectConnectionTakesTheDevicesRoute(t *testing.T) {
	for _, selector := range []string{"from 10.1.0.0/24", "from 10.1.0.10", "iif lan", "iif lan ipproto tcp dport 1883"} {
		t.Run(selector, func(t *testing.T) {
			d := openSteering(t)
			setSysctl(t, "ipv4/conf/all/rp_filter", "1")
			listenBehindUplink(t)
			ipCommand(t, "addr add 198.51.100.2/24 dev vpn", "route replace default dev vpn",
				"route add default dev uplink table 220", "rule add pref 220 lookup 220 "+selector)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			c, err := d.DialDirectFor(ctx, device4, adopted4)
			must(t, err)
			defer c.Close()
			must(t, d.Steer(adopted4, sources4, false))
			if repaired, err := d.Restore(); err != nil || len(repaired) > 0 {
				t.Errorf("repaired %v, %v", repaired, err)
			}
			wantRoutes(t, map[string]string{
				fromDevice + mqtt + " sport 16000":                d.Name(),
				"192.0.2.2 from 10.1.0.1" + mqtt + " sport 16999": "uplink",
				"192.0.2.2 from 10.1.0.1" + mqtt + " sport 17000": d.Name(),
			})
			if _, _, err := d.prepareExit(netip.MustParseAddrPort(c.LocalAddr().String()), adopted4); err == nil {
				t.Error("the gateway's own connection is taken for a client's")
			}
			must(t, d.device.Close()) // The gateway is killed.
			_, err = DropFallbacks(testFallback, nil)
			if n := steeringRuleCount(t); n != 0 || err != nil {
				t.Errorf("%d rules are left: %v", n, err)
			}
		})
	}
}

func TestDirectConnectionsKeepTheirRoutesThroughARestart(t *testing.T) {
	old := openSteering(t)
	ipCommand(t, "route replace default via 203.0.113.9 table 52", "rule add pref 220 iif lan lookup 52")
	_, _, err := old.prepareExit(device4, adopted4)
	must(t, err)
	_, err = old.spareSource(adopted4, netip.MustParseAddr("10.1.0.1"))
	must(t, err)
	saved := old.SaveDirect(adopted4)

	d := reopen(t, old, routerConfig())
	must(t, d.Steer(adopted4, sources4, false))
	must(t, d.RestoreDirect(adopted4, &saved))
	must(t, d.RestoreDirect(adopted6, &saved)) // This server is no longer steered.
	must(t, d.DropKeptSteering())
	wantRoutes(t, map[string]string{
		"192.0.2.2 from 10.1.0.1" + mqtt + " sport 15000": "dev vpn",
		"192.0.2.2 from 10.1.0.1" + mqtt + " sport 16000": "table 52",
		"192.0.2.2 from 10.1.0.1" + mqtt + " sport 17000": d.Name(),
	})
}

func TestChoiceOfExit(t *testing.T) {
	for _, test := range []struct {
		client           netip.AddrPort
		commands, source string
		err              error
	}{
		{client: device4},
		{client: device6},
		{client: device4, commands: "rule add pref 220 lookup 52"},
		{client: device4, commands: "rule add pref 220 from 10.1.0.11 lookup 52"},
		{client: netip.MustParseAddrPort("10.99.0.1:4000"), commands: "rule add pref 220 iif lan lookup 52"},
		{client: device4, commands: "rule add pref 220 iif lo to 192.0.2.2 lookup 52", source: "10.1.0.1"},
		{client: device4, commands: "rule add pref 220 iif lan lookup 52;route del default", source: "10.1.0.1"},
		{client: device6, commands: "-6 rule add pref 220 iif lan lookup 52", source: "fd01::1"},
		{client: device6, commands: "-6 rule add pref 220 from fd01::10 lookup 52", source: "fd01::1"},
		// The host and the device have the same next hop in different tables.
		{client: device4, commands: "route add default dev vpn table 100;rule add pref 220 from 203.0.113.2 lookup 100"},
		{client: device4, commands: "rule add pref 220 iif lan lookup 52;route replace default via 203.0.113.9"},
		{client: device6, commands: "-6 rule add pref 220 iif lan lookup 52;-6 route del default;-6 route add default via fe80::9 dev vpn"},
		{client: device4, commands: "rule add pref 220 iif lan lookup 52;route replace default via 203.0.113.8", source: "10.1.0.1"},
		{client: device4, commands: "rule add pref 220 iif lan prohibit", err: unix.EACCES},
		{client: device6, commands: "-6 rule add pref 220 iif lan prohibit", err: unix.EACCES},
		{client: device4, commands: "route del default", err: unix.ENETUNREACH},
		{client: device4, commands: "rule add pref 220 iif lan lookup 52;rule add pref 9 from 10.1.0.1 lookup main", err: unix.ENETUNREACH},
	} {
		t.Run(fmt.Sprint(test.client, " ", test.commands), func(t *testing.T) {
			d, server := openSteering(t), adopted4
			if test.client == device6 {
				server = adopted6
			}
			ipCommand(t, "route replace default via 203.0.113.9 table 52", "-6 route flush table 52", "-6 route add default via fe80::9 dev vpn table 52")
			ipCommand(t, strings.FieldsFunc(test.commands, func(r rune) bool { return r == ';' })...)
			want, _ := netip.ParseAddr(test.source)
			if source, _, err := d.prepareExit(test.client, server); !errors.Is(err, test.err) || err == nil && source != want {
				t.Errorf("got %v, %v; want %v, %v", source, err, want, test.err)
			}
		})
	}
}

func TestExitsAreBounded(t *testing.T) {
	d := openSteering(t)
	prepare := func(table int) error {
		ipCommand(t, fmt.Sprint("route replace default via 203.0.113.9 table ", table), "rule flush pref 220", fmt.Sprint("rule add pref 220 iif lan lookup ", table))
		_, _, err := d.prepareExit(device4, adopted4)
		return err
	}
	for i := range maxExits {
		must(t, prepare(100+i))
	}
	if err := prepare(99); !errors.Is(err, errTooManyExits) {
		t.Errorf("got %v", err)
	}
	must(t, prepare(100))
	ipCommand(t, "addr del 10.1.0.1/24 dev lan", "addr add 10.1.0.2/24 dev lan")
	must(t, prepare(99))
}
