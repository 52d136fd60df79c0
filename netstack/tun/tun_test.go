//go:build linux

package tun

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"sheaf/internal/base/linksize"
	"sheaf/netstack/internal/nettest"
)

func openTestTUN(t *testing.T, cfg Config) *Interface {
	t.Helper()
	d, err := Open(cfg)
	if errors.Is(err, ErrPermission) || errors.Is(err, ErrNoTUN) {
		t.Skipf("needs CAP_NET_ADMIN and /dev/net/tun for a TUN interface: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	return d
}

// setSysctl sets a sysctl of the test's namespace.
func setSysctl(t *testing.T, name, value string) {
	t.Helper()
	family, _, _ := strings.Cut(name, "/")
	if _, err := os.Stat("/proc/sys/net/" + family); family == "ipv6" && err != nil {
		t.Skip("needs a kernel with IPv6")
	}
	err := os.WriteFile("/proc/sys/net/"+name, []byte(value), 0)
	if errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	if err != nil {
		t.Skipf("needs to set net/%s in a namespace: %v", name, err)
	}
}

func TestOpenTUN(t *testing.T) {
	nettest.NoLeaks(t)
	nettest.EnterNamespace(t)
	d := openTestTUN(t, Config{Addresses: nettest.Prefixes("10.99.0.1/24", "fd99::1/64"), MTU: 1400, Offload: true})
	if d.Name() != "sheaf0" || d.mtu != 1400 || d.BatchSize() < 2 {
		t.Errorf("name %s, MTU %d, batches of %d", d.Name(), d.mtu, d.BatchSize())
	}
	link, err := netlink.LinkByName("sheaf0")
	if err != nil {
		t.Fatal(err)
	}
	if a := link.Attrs(); a.MTU != 1400 || a.Flags&(net.FlagUp|net.FlagMulticast) != net.FlagUp || a.TxQLen != queueLength {
		t.Errorf("MTU %d, flags %s, a queue of %d", a.MTU, a.Flags, a.TxQLen)
	}
	var have []string
	addresses, _ := netlink.AddrList(link, netlink.FAMILY_ALL)
	for _, a := range addresses {
		have = append(have, a.IPNet.String())
	}
	if !slices.Equal(have, []string{"10.99.0.1/24", "fd99::1/64"}) {
		t.Errorf("addresses %v", have)
	}
	for _, p := range nettest.Prefixes("10.2.0.0/24", "10.3.0.0/16", "fd02::/64") {
		if err := d.AddRoute(p); err != nil {
			t.Error(err)
		}
	}
	if err := d.DelRoute(netip.MustParsePrefix("10.3.0.0/16")); err != nil {
		t.Error(err)
	}
	if got := fmt.Sprint(d.Routes()); got != "[10.2.0.0/24 fd02::/64]" {
		t.Errorf("Routes: %s", got)
	}
	if got := kernelRoutes(t, link); got != "10.2.0.0/24 10.99.0.0/24 fd02::/64 fd99::/64" {
		t.Errorf("the kernel's routes: %s", got)
	}
	second := openTestTUN(t, Config{})
	if second.Name() != "sheaf1" || second.BatchSize() != tunBatch || second.mtu != linksize.DefaultMTU {
		t.Errorf("second device: %s, batches of %d, MTU %d", second.Name(), second.BatchSize(), second.mtu)
	}
	for _, d := range []*Interface{d, second} {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
		if err := d.Close(); err != nil {
			t.Errorf("again: %v", err)
		}
		if err := d.AddRoute(netip.MustParsePrefix("10.4.0.0/24")); !errors.Is(err, os.ErrClosed) {
			t.Errorf("AddRoute after Close: %v", err)
		}
		if err := d.Write([][]byte{nettest.Segment{}.Bytes()}); !errors.Is(err, os.ErrClosed) {
			t.Errorf("Write after Close: %v", err)
		}
	}
	links, _ := netlink.LinkList()
	routes, _ := netlink.RouteList(nil, netlink.FAMILY_ALL)
	if len(links) != 1 || len(routes) != 0 {
		t.Errorf("left behind: %d devices, routes %v", len(links)-1, routes)
	}
}

// kernelRoutes lists an interface's routes, except those that IPv6 adds to every interface.
func kernelRoutes(t *testing.T, link netlink.Link) string {
	t.Helper()
	routes, err := netlink.RouteList(link, netlink.FAMILY_ALL)
	if err != nil {
		t.Fatal(err)
	}
	var list []string
	for _, r := range routes {
		if p := r.Dst.String(); !strings.HasPrefix(p, "ff00:") && !strings.HasPrefix(p, "fe80:") {
			list = append(list, p)
		}
	}
	slices.Sort(list)
	return strings.Join(list, " ")
}

func TestOpenTUNErrors(t *testing.T) {
	nettest.NoLeaks(t)
	nettest.EnterNamespace(t)
	openTestTUN(t, Config{Name: "first", Addresses: nettest.Prefixes("10.99.0.1/24")})
	tests := []struct {
		name string
		cfg  Config
		want error
		says string
	}{
		{"name in use", Config{Name: "first"}, ErrInUse, "choose another name"},
		{"name of another device", Config{Name: "lo"}, ErrInUse, "choose another name"},
		{"name long", Config{Name: "sixteen-letters-"}, ErrName, "at most 15"},
		{"name odd", Config{Name: "a/b"}, ErrName, "at most 15"},
		{"name a pattern", Config{Name: "x%d"}, ErrName, "at most 15"},
		{"MTU small", Config{MTU: 575}, ErrMTU, "use 576 to 65535 bytes"},
		{"MTU large", Config{MTU: 65536}, ErrMTU, "use 576 to 65535 bytes"},
		{"MTU for IPv6", Config{MTU: 1279, Addresses: nettest.Prefixes("fd99::1/64")}, ErrMTU, "use 1280 to 65535 bytes, as IPv6"},
		{"address in use", Config{Addresses: nettest.Prefixes("10.99.0.1/16")}, ErrInUse, "by interface first"},
		{"address twice", Config{Addresses: nettest.Prefixes("10.98.0.1/16", "10.98.0.1/16")}, ErrAddress, "remove one"},
		{"address of a group", Config{Addresses: nettest.Prefixes("224.0.0.1/24")}, ErrAddress, "such as 10.99.0.1/24"},
		{"no address", Config{Addresses: make([]netip.Prefix, 1)}, ErrAddress, "such as 10.99.0.1/24"},
	}
	for _, tt := range tests {
		_, err := Open(tt.cfg)
		if !errors.Is(err, tt.want) || !strings.Contains(err.Error(), tt.says) {
			t.Errorf("%s: %v; want %v, saying %q", tt.name, err, tt.want, tt.says)
		}
	}
	var overlap *OverlapError
	if _, err := Open(Config{Addresses: nettest.Prefixes("10.99.0.2/24")}); !errors.As(err, &overlap) || overlap.Device != "first" {
		t.Errorf("same subnet: %v", err)
	}
	if links, _ := netlink.LinkList(); len(links) != 2 {
		t.Errorf("%d devices left behind", len(links)-2)
	}
}

func TestOpenTUNWithoutIPv6(t *testing.T) {
	nettest.EnterNamespace(t)
	setSysctl(t, "ipv6/conf/default/disable_ipv6", "1")
	_, err := Open(Config{Addresses: nettest.Prefixes("fd99::1/64")})
	if !errors.Is(err, ErrNoIPv6) || !strings.Contains(err.Error(), "disable_ipv6 to 0") {
		t.Error(err)
	}
	openTestTUN(t, Config{Addresses: nettest.Prefixes("10.99.0.1/24")})
}

// Capabilities belong to the thread, and the thread ends with the test.
func TestOpenTUNNotPermitted(t *testing.T) {
	nettest.EnterNamespace(t)
	caps := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	if err := unix.Capset(&caps, &new([2]unix.CapUserData)[0]); err != nil {
		t.Skipf("needs to give up its capabilities: %v", err)
	}
	_, err := Open(Config{})
	if !errors.Is(err, ErrPermission) || !strings.Contains(err.Error(), "CAP_NET_ADMIN") {
		t.Error(err)
	}
}

func TestOverlap(t *testing.T) {
	nettest.NoLeaks(t)
	nettest.EnterNamespace(t)
	other := openTestTUN(t, Config{Name: "other", Addresses: nettest.Prefixes("10.5.0.1/24", "fd05::1/64")})
	for _, p := range nettest.Prefixes("0.0.0.0/0", "10.6.0.0/16") {
		if err := other.AddRoute(p); err != nil {
			t.Fatal(err)
		}
	}
	d := openTestTUN(t, Config{Addresses: nettest.Prefixes("10.99.0.1/24")})
	tests := []struct{ add, other string }{
		{"10.5.0.0/24", "10.5.0.0/24"},
		{"10.4.0.0/14", ""},
		{"10.6.0.0/16", "10.6.0.0/16"},
		{"0.0.0.0/0", "0.0.0.0/1"},
		{"fd05::/48", ""},
		{"10.6.7.0/24", ""}, // A longer prefix inside the host's route wins.
		{"10.5.0.128/25", ""},
		{"10.2.0.0/24", ""},
		{"fd02::/64", ""},
		{"::/0", ""},
	}
	for _, tt := range tests {
		err := d.AddRoute(netip.MustParsePrefix(tt.add))
		var overlap *OverlapError
		switch {
		case tt.other == "" && err != nil:
			t.Errorf("adding the route %s gives %v, want success", tt.add, err)
		case tt.other != "" && (!errors.As(err, &overlap) || overlap.Other.String() != tt.other || overlap.Device != "other"):
			t.Errorf("%s: %v; want it to name %s of other", tt.add, err, tt.other)
		}
	}
	if err := d.AddRoute(netip.MustParsePrefix("10.2.0.0/24")); err == nil || !strings.Contains(err.Error(), d.Name()) {
		t.Errorf("twice: %v", err)
	}
	if err := d.AddRoute(netip.MustParsePrefix("10.2.0.1/24")); !errors.Is(err, ErrAddress) || !strings.Contains(err.Error(), "10.2.0.0/24") {
		t.Errorf("host bits: %v", err)
	}
	if err := d.DelRoute(netip.MustParsePrefix("10.77.0.0/24")); !errors.Is(err, ErrNoRoute) {
		t.Errorf("no such route: %v", err)
	}
}
