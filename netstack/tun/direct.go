//go:build linux

package tun

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"sheaf/internal/base/carryover"
	"sheaf/internal/base/lifecycle"
)

// The gateway's own connections to a steered server must not be steered. A socket that is bound to the uplink's
// address normally matches no rule. On a host with one network interface, that address is in a steered subnet, and
// two further rules let a range of source ports jump over the others. A firewall mark could not do that, because
// the kernel's reverse path check would not see it.

// directPorts lie below the ephemeral ports of Linux, and above those of the gateway's probes.
var directPorts = portRange{15000, 15999}

// directPortAttempts is how many source ports a connection tries if they are in use.
const directPortAttempts = 16

// directRules describes the rules that the direct connections to one server have needed so far.
type directRules struct {
	// spared is the host's address whose directPorts are exempt from steering, if any.
	spared netip.Addr
	// sparesLookUps is set if lookUpPort is exempt (exit.go).
	sparesLookUps bool
	exits         [maxExits]exit
	// answers has the NAT addresses from which the host answers the server (reset.go).
	answers [maxExits]exit
	// clients has the clients whose own connections are exempt from steering.
	clients []netip.AddrPort
}

// Spare lets the connections of some clients to a server take the host's own routes. It replaces the clients of the
// last call. If the server is not steered yet, the next [Interface.Steer] exempts them before it steers any packet.
// The exemptions end when the server's steering ends. The client 0.0.0.0:0 stands for the host's new IPv4 sockets,
// which then get the address of the host's own route.
//
// Each client needs a policy rule, which the kernel refuses for the port 65535. After an error, the caller must take
// the failed client out again.
func (t *Interface) Spare(server netip.AddrPort, clients []netip.AddrPort) error {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return fmt.Errorf("TUN interface %s: %w", t.name, os.ErrClosed)
	}
	if slices.ContainsFunc(clients, func(c netip.AddrPort) bool { return c.Port() == math.MaxUint16 }) {
		return fmt.Errorf("a policy rule for the source port %d: %w", math.MaxUint16, unix.EINVAL)
	}

	s, isSteered := t.steered[server]
	if !isSteered {
		t.spared[server] = slices.Clone(clients)
		return nil
	}
	s.direct.clients = slices.Clone(clients)
	return t.setDirectRules(server, s.direct)
}

// SaveDirect returns the rules that the gateway's own connections to a server have needed so far.
//
// Only sheaf itself needs this.
func (t *Interface) SaveDirect(server netip.AddrPort) carryover.DirectRules {
	t.routing.Lock()
	defer t.routing.Unlock()
	direct := t.steered[server].direct
	return carryover.DirectRules{Spared: direct.spared, Exits: saveExits(direct.exits), Answers: saveExits(direct.answers)}
}

// RestoreDirect adds the rules that the previous process's connections to a server need, if that server is steered.
//
// Only sheaf itself needs this.
func (t *Interface) RestoreDirect(server netip.AddrPort, saved *carryover.DirectRules) error {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return fmt.Errorf("TUN interface %s: %w", t.name, os.ErrClosed)
	}
	s, isSteered := t.steered[server]
	if !isSteered {
		return nil
	}

	s.direct.spared = saved.Spared
	s.direct.exits = restoreExits(saved.Exits)
	s.direct.answers = restoreExits(saved.Answers)
	return t.setDirectRules(server, s.direct)
}

func saveExits(exits [maxExits]exit) (saved []carryover.Exit) {
	for _, e := range exits {
		saved = append(saved, carryover.Exit{Source: e.source, Table: e.table})
	}
	return saved
}

func restoreExits(saved []carryover.Exit) (exits [maxExits]exit) {
	for i, e := range saved[:min(len(saved), maxExits)] {
		exits[i] = exit{source: e.Source, table: e.Table}
	}
	return exits
}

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
	return dialFromRange(ctx, source, directPorts, server)
}

func dialFromRange(
	ctx context.Context, source netip.Addr, ports portRange, server netip.AddrPort,
) (c net.Conn, err error) {
	for range directPortAttempts {
		port := ports.first + rand.N(ports.size())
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

	s, hasRules := t.steered[server]
	isSelected := slices.ContainsFunc(s.sources, func(from netip.Prefix) bool { return from.Contains(source) })
	if !hasRules || !(isSelected || t.blocksOwn(server, source)) {
		return false, nil
	}
	if s.direct.spared == source {
		return true, nil
	}

	s.direct.spared = source
	return true, t.setDirectRules(server, s.direct)
}

// setDirectRules replaces the direct rules of a steered server.
func (t *Interface) setDirectRules(server netip.AddrPort, direct directRules) error {
	t.steered[server] = t.steered[server].with(direct, server)
	err := t.applySteering()
	if err != nil {
		lifecycle.Signal(t.failed)
	}
	return err
}

// with returns s with the given direct rules in place of the earlier ones.
func (s steered) with(direct directRules, server netip.AddrPort) steered {
	s.direct = direct
	s.rules = slices.DeleteFunc(slices.Clone(s.rules), func(r rule) bool { return r.priority != SteeringPriority })

	add := func(r rule) { s.rules = append(s.rules, r) }
	toAddress := steeringRule(s.route.table, server.Addr())
	toServer := serverRule(s.route.table, server)

	if direct.spared.IsValid() || direct.sparesLookUps || len(direct.clients) > 0 {
		add(toAddress.asLanding())
	}
	for _, client := range direct.clients {
		from := onlyAddress(client.Addr())
		add(toServer.withSource(from).withSourcePorts(onlyPort(client.Port())).asJump())
		if redirectsClients {
			// The look-up of a firewall's redirect has no source port, so it must leave the client's whole address alone.
			// That address's new connections then reach the interface without the redirect.
			add(markRule(s.route.table, server).withSource(from).asJump())
		}
	}
	if direct.spared.IsValid() {
		add(toAddress.withSource(onlyAddress(direct.spared)).forOwnPackets().withSourcePorts(directPorts).asJump())
	}
	if direct.sparesLookUps {
		add(toAddress.withSourcePorts(onlyPort(lookUpPort)).asJump())
	}
	for i, e := range direct.exits {
		if e != (exit{}) {
			add(toServer.withSourcePorts(exitPorts(i)).asExit(e))
		}
	}
	for _, e := range direct.answers {
		if e != (exit{}) {
			add(toServer.asExit(e))
		}
	}
	return s
}
