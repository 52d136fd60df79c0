//go:build linux

package tun

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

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

// A program that adds an address when the interface comes up must not come first, because the first one is the source.
func TestIPv4AddressPrecedesTheLinksStart(t *testing.T) {
	nettest.EnterNamespace(t)
	events, err := subscribe(unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR)
	must(t, err)
	defer events.Close()
	d := openTestTUN(t, Config{Addresses: nettest.Prefixes("10.99.0.2/24")})
	wantRoutes(t, map[string]string{"10.99.0.1": "src 10.99.0.2"})

	for {
		messages, _, err := events.Receive()
		must(t, err)
		for _, m := range messages {
			switch {
			case int(uint32Of(m.Data[4:])) != d.index:
			case m.Header.Type == unix.RTM_NEWADDR:
				return
			case m.Header.Type == unix.RTM_NEWLINK && uint32Of(m.Data[8:])&unix.IFF_UP != 0:
				t.Fatal("the interface came up without an address, want the address first")
			}
		}
	}
}

func TestAddressOnAnAbandonedInterface(t *testing.T) {
	nettest.EnterNamespace(t)
	cfg := Config{Addresses: nettest.Prefixes("10.99.0.2/32")}
	wantAdviceToRemove := func(want bool) {
		t.Helper()
		_, err := Open(cfg)
		if !errors.Is(err, ErrInUse) || strings.Contains(err.Error(), "network manager") != want {
			t.Errorf("got %v, want ErrInUse, which names a network manager: %v", err, want)
		}
	}

	running := openTestTUN(t, cfg)
	wantAdviceToRemove(false)
	must(t, running.Close())

	ipCommand(t, "tuntap add sheaf0 mode tun")
	ipCommand(t, "address add 10.99.0.2/32 dev sheaf0")
	ipCommand(t, "link set sheaf0 up")
	wantAdviceToRemove(true)
}
