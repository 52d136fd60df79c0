//go:build linux

package tun

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"sheaf/netstack/internal/nettest"
)

// A Host separates local addresses from routed networks, ignores default routes and the gateway's own interface,
// and reports changes.
func TestHost(t *testing.T) {
	nettest.NoLeaks(t)
	nettest.EnterNamespace(t)
	tunnel := openTestTUN(t, Config{Addresses: nettest.Prefixes("10.99.0.1/24")})
	lan := openTestTUN(t, Config{Addresses: nettest.Prefixes("192.0.2.1/24", "2001:db8::1/64")})
	for _, p := range nettest.Prefixes("0.0.0.0/0", "10.0.0.0/7", "10.0.0.0/8", "2000::/3") {
		if err := lan.putRoute(lan.route(p)); err != nil {
			t.Fatal(err)
		}
	}
	h, err := OpenHost(tunnel)
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	n, err := h.Networks()
	slices.SortFunc(n.Routed, netip.Prefix.Compare)
	if want := nettest.Prefixes("10.0.0.0/8", "192.0.2.0/24", "2001:db8::/64"); err != nil || !slices.Equal(n.Routed, want) {
		t.Errorf("routed: %v, %v; want %v", n.Routed, err, want)
	}
	seen := make(chan struct{}, 1)
	want := nettest.Prefixes("127.0.0.0/8", "10.99.0.1/32", "192.0.2.1/32", "192.0.2.255/32", "2001:db8::1/128", "198.51.100.1/32")
	go h.Watch(func(n HostNetworks) {
		if !slices.ContainsFunc(want, func(p netip.Prefix) bool { return !slices.Contains(n.Own, p) }) && len(seen) == 0 {
			seen <- struct{}{}
		}
	})
	if err := lan.addAddress(netip.MustParsePrefix("198.51.100.1/24")); err != nil {
		t.Fatal(err)
	}
	select {
	case <-seen:
	case <-time.After(20 * time.Second):
		n, _ = h.Networks()
		t.Errorf("not told of %v; own are %v", want, n.Own)
	}
}
