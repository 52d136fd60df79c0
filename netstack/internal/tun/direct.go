//go:build linux

package tun

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// The gateway's own connections to a steered server must not be steered. A socket that is bound to the uplink's
// address normally matches no rule. On a host with one network interface, that address is in a steered subnet, and
// two further rules let a range of source ports jump over the others. A firewall mark could not do that, because
// the kernel's reverse path check would not see it.

const (
	// These source ports lie below the ephemeral ones of Linux, and above those of the gateway's probes.
	firstDirectPort, lastDirectPort = 15000, 15999
	// directPortAttempts is how many of them a connection tries if they are in use.
	directPortAttempts = 16
)

// DialDirect connects to a server by the host's own routes, even while [Interface.Steer] selects the connections to it.
func (t *Interface) DialDirect(ctx context.Context, server netip.AddrPort) (net.Conn, error) {
	source, err := uplinkAddress(server)
	if err != nil {
		return nil, err
	}
	isSteered, err := t.spareSource(server, source)
	if err != nil {
		return nil, err
	}
	if !isSteered {
		return dialFrom(ctx, netip.AddrPortFrom(source, 0), server)
	}
	var c net.Conn
	for range directPortAttempts {
		port := firstDirectPort + rand.N[uint16](lastDirectPort-firstDirectPort+1)
		c, err = dialFrom(ctx, netip.AddrPortFrom(source, port), server)
		if !errors.Is(err, unix.EADDRINUSE) {
			break
		}
	}
	return c, err
}

// uplinkAddress returns the source address of the host's own route to a server. The rules select only TCP, so it
// asks with a UDP socket, which sends nothing.
func uplinkAddress(server netip.AddrPort) (netip.Addr, error) {
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(server))
	if err != nil {
		return netip.Addr{}, err
	}
	defer c.Close()
	return c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap(), nil
}

func dialFrom(ctx context.Context, source, server netip.AddrPort) (net.Conn, error) {
	dialer := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(source), KeepAlive: -1}
	return dialer.DialContext(ctx, "tcp", server.String())
}

// spareSource reports whether the rules for a server select an address of the host. If so, it exempts the direct ports.
func (t *Interface) spareSource(server netip.AddrPort, source netip.Addr) (isSteered bool, err error) {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return false, fmt.Errorf("TUN interface %s: %w", t.name, os.ErrClosed)
	}
	s := t.steered[server]
	if !slices.ContainsFunc(s.sources, func(from netip.Prefix) bool { return from.Contains(source) }) {
		return false, nil
	}
	if s.spared == source {
		return true, nil
	}
	t.steered[server] = s.sparing(source)
	return true, t.applySteering()
}

// sparing returns s with the rules that exempt the direct ports of an address, which replace any earlier ones.
func (s steered) sparing(source netip.Addr) steered {
	s.rules = slices.DeleteFunc(slices.Clone(s.rules), func(r steeringRule) bool { return r.action != actionSteer })
	landing := steeringRule{action: actionLand, table: s.route.table, to: s.route.prefix.Addr()}
	jump := landing
	jump.action, jump.from, jump.own = actionJump, netip.PrefixFrom(source, source.BitLen()), true
	s.rules, s.spared = append(s.rules, landing, jump), source
	return s
}
