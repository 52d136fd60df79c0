//go:build linux

package tun

import (
	"net"
	"net/netip"
	"testing"

	"sheaf/netstack/internal/nettest"
)

func TestLocalAddressIsNoSourceForOtherSockets(t *testing.T) {
	nettest.EnterNamespace(t)
	d, lan := openTestTUN(t, Config{}), openTestTUN(t, Config{Addresses: nettest.Prefixes("10.1.0.1/24", "fd01::1/64")})
	defer lan.Close()
	locals := []netip.Addr{netip.MustParseAddr("169.254.20.2"), netip.MustParseAddr("fd02::2")}
	for _, a := range locals {
		must(t, d.AddLocalAddress(a))
	}
	for _, p := range nettest.Prefixes("10.2.0.0/24", "fd02::/64") {
		must(t, d.AddRoute(p))
	}
	for range 2 {
		wantRoutes(t, map[string]string{"10.2.0.10": "src 10.1.0.1", "fd02::10": "src fd01::1"})
		for _, a := range locals {
			listener, err := net.Listen("tcp", netip.AddrPortFrom(a, 4749).String())
			must(t, err)
			listener.Close()
		}
		ipCommand(t, "address flush dev "+d.Name())
		_, err := d.Restore()
		must(t, err)
	}
	if faults, err := d.Faults(); len(faults) > 0 || err != nil {
		t.Errorf("the faults are %v: %v", faults, err)
	}
}
