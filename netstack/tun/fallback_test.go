//go:build linux

package tun

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"sheaf/netstack/internal/nettest"
)

// fallbacks lists the fallback routes that the kernel has, with their metrics.
func fallbacks(t *testing.T) string {
	t.Helper()
	var list []string
	for _, any := range []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
		routes, err := netlink.RouteList(nil, family(any))
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range routes {
			if IsFallback(&r) {
				list = append(list, fmt.Sprintf("%s@%d", r.Dst, r.Priority))
			}
		}
	}
	slices.Sort(list)
	return fmt.Sprint(list)
}

func TestFallback(t *testing.T) {
	nettest.NoLeaks(t)
	nettest.EnterNamespace(t)
	const metric, others = 0x7F000001, 0x7FFFFFFF
	cfg := Config{Addresses: nettest.Prefixes("10.99.0.1/24", "fd99::1/64"), Fallback: metric}
	// leads returns the interface that the kernel chooses for an address, or the reason why there is none.
	leads := func(to string) string {
		t.Helper()
		r, err := netlink.RouteGet(netip.MustParseAddr(to).AsSlice())
		if err != nil {
			return err.Error()
		}
		link, err := netlink.LinkByIndex(r[0].LinkIndex)
		if err != nil {
			t.Fatal(err)
		}
		return link.Attrs().Name
	}
	unreachable := unix.EHOSTUNREACH.Error()
	wantLeads := func(v4, v6 string) {
		t.Helper()
		if got4, got6 := leads("10.2.0.10"), leads("fd02::10"); got4 != v4 || got6 != v6 {
			t.Errorf("10.2.0.10: %s, want %s; fd02::10: %s, want %s", got4, v4, got6, v6)
		}
	}
	// Give the host its own default routes.
	clear := openTestTUN(t, Config{Name: "clear", Addresses: nettest.Prefixes("10.5.0.1/24", "fd05::1/64")})
	ipCommand(t, "route add default dev clear", "-6 route add default dev clear")
	wantLeads("clear", "clear")

	for range 2 { // The second call must be harmless.
		if err := PutFallbacks(metric, nettest.Prefixes("10.2.0.0/24", "fd02::/64")); err != nil {
			t.Fatal(err)
		}
		wantLeads(unreachable, unreachable)
	}
	d := openTestTUN(t, cfg)
	for _, p := range nettest.Prefixes("10.2.0.0/24", "10.3.0.0/24", "fd02::/64") {
		if err := d.AddRoute(p); err != nil {
			t.Fatal(err)
		}
	}
	wantLeads(d.Name(), d.Name())
	all := fmt.Sprintf("[10.2.0.0/24@%d 10.3.0.0/24@%[1]d fd02::/64@%[1]d]", metric)
	if got := fallbacks(t); got != all {
		t.Errorf("fallback routes %s", got)
	}
	ipCommand(t, "link set "+d.Name()+" down")
	wantLeads(unreachable, unreachable)
	d.Close()
	wantLeads(unreachable, unreachable)
	if got := leads("10.4.0.1"); got != "clear" {
		t.Errorf("another address: %s", got)
	}

	// A host route with a longer prefix or a better metric wins.
	ipCommand(t, "route add 10.2.0.10/32 dev clear", "-6 route add fd02::/64 dev clear metric 5000")
	wantLeads("clear", "clear")
	ipCommand(t, "route del 10.2.0.10/32 dev clear", "-6 route del fd02::/64 dev clear")

	// A restarted gateway adopts its fallback routes, and those of another gateway do not conflict.
	d = openTestTUN(t, cfg)
	if err := PutFallbacks(others, nettest.Prefixes("10.2.0.128/25")); err != nil {
		t.Fatal(err)
	}
	for _, p := range nettest.Prefixes("10.2.0.0/24", "fd02::/64") {
		if err := d.AddRoute(p); err != nil {
			t.Fatal(err)
		}
	}
	if dropped, err := DropFallbacks(metric, d.Routes()); fmt.Sprint(dropped) != "[10.3.0.0/24]" || err != nil {
		t.Errorf("dropped %v, %v", dropped, err)
	}
	if err := PutFallbacks(others, nettest.Prefixes("10.2.0.0/24")); err != nil {
		t.Fatal(err)
	}
	if dropped, err := DropFallbacks(metric, d.Routes()); fmt.Sprint(dropped) != "[10.2.0.0/24]" || err != nil {
		t.Errorf("of an earlier key: dropped %v, %v", dropped, err)
	}
	ipCommand(t, "route flush type unreachable proto 115 10.2.0.0/24", "route del unreachable 10.2.0.128/25")
	faults, err := d.Faults()
	if len(faults) != 1 || faults[0].What != "fallback route 10.2.0.0/24 is missing" || err != nil {
		t.Errorf("faults %v, %v", faults, err)
	}
	if _, err := d.Restore(); err != nil {
		t.Error(err)
	}
	if err := d.DelRoute(netip.MustParsePrefix("fd02::/64")); err != nil {
		t.Error(err)
	}
	wantLeads(d.Name(), "clear")
	if got, want := fallbacks(t), fmt.Sprintf("[10.2.0.0/24@%d]", metric); got != want {
		t.Errorf("fallback routes %s, want %s", got, want)
	}
	d.Close()
	if dropped, err := DropFallbacks(metric, nil); fmt.Sprint(dropped) != "[10.2.0.0/24]" || err != nil {
		t.Errorf("dropped %v, %v", dropped, err)
	}
	wantLeads("clear", "clear")
	clear.Close()
}

// A failed AddRoute leaves no new fallback route behind, and does not remove an existing one.
func TestFallbackOfNoRoute(t *testing.T) {
	nettest.NoLeaks(t)
	nettest.EnterNamespace(t)
	d := openTestTUN(t, Config{Addresses: nettest.Prefixes("10.99.0.1/24"), Fallback: 0x7F000001})
	ipCommand(t, "link set sheaf0 down") // no route can be added
	p := netip.MustParsePrefix("10.2.0.0/24")
	for _, want := range []string{"[]", "[10.2.0.0/24@2130706433]"} {
		if err := d.AddRoute(p); !errors.Is(err, unix.ENETDOWN) {
			t.Errorf("AddRoute: %v", err)
		}
		if got := fallbacks(t); got != want {
			t.Errorf("fallback routes %s, want %s", got, want)
		}
		if _, err := d.putFallback(p); err != nil {
			t.Fatal(err)
		}
	}
}

// An unreachable or blackhole route that the user added conflicts only if its metric would beat the tunnel's
// route.
func TestOverlapOfRefusing(t *testing.T) {
	nettest.EnterNamespace(t)
	d := openTestTUN(t, Config{Addresses: nettest.Prefixes("10.99.0.1/24", "fd99::1/64")})
	ipCommand(t, "route add unreachable 10.2.0.0/24 metric 100", "route add blackhole 10.3.0.0/24", "route add unreachable 10.4.0.128/25 metric 100",
		"-6 route add unreachable fd02::/64 metric 2000", "-6 route add unreachable fd03::/64 metric 1000")
	for p, want := range map[string]bool{"10.2.0.0/24": true, "10.3.0.0/24": false, "10.4.0.0/24": true, "fd02::/64": true, "fd03::/64": false} {
		var overlap *OverlapError
		if err := d.AddRoute(netip.MustParsePrefix(p)); (err == nil) != want || err != nil && !errors.As(err, &overlap) {
			t.Errorf("adding the route %s gives %v, want success: %v, and otherwise an OverlapError", p, err, want)
		}
	}
}

func TestRefusedPrefixKeepsItsFallback(t *testing.T) {
	nettest.NoLeaks(t)
	nettest.EnterNamespace(t)
	const first, second = 0x7F000001, 0x7F000002
	d := openTestTUN(t, Config{Addresses: nettest.Prefixes("10.99.0.1/24", "fd99::1/64"), Fallback: first})
	want := func(list string, errs ...error) {
		t.Helper()
		own, err := d.Fallbacks()
		if err = errors.Join(append(errs, err)...); err != nil || fmt.Sprint(own) != list {
			t.Fatalf("got the fallback routes %v and %v, want %s", own, err, list)
		}
	}
	a, b := netip.MustParsePrefix("10.2.0.0/24"), netip.MustParsePrefix("fd02::/64")
	want("[10.2.0.0/24 fd02::/64]", d.AddRoute(a), d.Refuse(a), d.DelRoute(a), d.Refuse(b))
	if !d.Covers(a.Addr()) {
		t.Error("the tunnel's own packets to a refused prefix would not be exempt")
	}
	want("[10.2.0.0/24 fd02::/64]", d.SetFallback(second))
	ipCommand(t, "route flush proto 115")
	_, err := d.Restore()
	want("[10.2.0.0/24 fd02::/64]", err)
	want("[10.2.0.0/24]", d.AddRoute(a), d.Release(a), d.Release(b))
	want("[]", d.DelRoute(a), PutFallbacks(first, nettest.Prefixes("10.3.0.0/24")))
	if err := d.Refuse(netip.MustParsePrefix("0.0.0.0/0")); !errors.Is(err, ErrAddress) {
		t.Errorf("refusing a default route: %v", err)
	}
}
