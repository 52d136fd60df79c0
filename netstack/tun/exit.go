//go:build linux

package tun

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// A host may route a device's packets differently from its own, for example into a VPN. A direct connection for
// that device must take the device's route. The gateway therefore asks the kernel which table would route the device's
// packet without steering, and adds a rule that sends a block of source ports to that table. The connection comes
// from the host's address in the device's LAN, so the NAT rules and the return routes for that LAN apply to it.

const (
	// lookUpPort is the source port in the question to the kernel. A rule lets it skip the rules that steer.
	lookUpPort = 1
	// maxExits bounds the exits to one server, whose ports end at 23999.
	// A device that needs another has no direct path.
	maxExits = 8
)

var (
	errNotSteered   = errors.New("the server is not steered")
	errTooManyExits = fmt.Errorf("the site's devices need more than %d different routes", maxExits)
)

// An exit is a source address and a routing table for direct connections. The zero value is the host's own route.
type exit struct {
	source netip.Addr
	table  uint32
}

// exitPorts returns the source ports of a server's exit with the given index. They follow directPorts.
func exitPorts(index int) portRange {
	offset := uint16(index+1) * directPorts.size()
	return portRange{directPorts.first + offset, directPorts.last + offset}
}

// DialDirectFor is like [Interface.DialDirect], but takes the route that a client's own packets would take to a steered
// server without steering. It fails if they have none. It cannot follow the rules that depend on a firewall mark,
// which [Interface.InspectDirect] reports.
func (t *Interface) DialDirectFor(ctx context.Context, client, server netip.AddrPort) (net.Conn, error) {
	source, ports, err := t.prepareExit(client, server)
	switch {
	case err != nil:
		return nil, fmt.Errorf("routing %v directly to %v: %w", client.Addr(), server, err)
	case !source.IsValid():
		return t.DialDirect(ctx, server)
	}
	return dialFromRange(ctx, source, ports, server)
}

// prepareExit returns the source address and ports that take a client's route, or zeros if the host has the same route.
func (t *Interface) prepareExit(client, server netip.AddrPort) (source netip.Addr, ports portRange, err error) {
	t.routing.Lock()
	defer t.routing.Unlock()

	s, isSteered := t.steered[server]
	switch {
	case t.closed:
		return source, ports, os.ErrClosed
	case !isSteered:
		return source, ports, errNotSteered
	case s.direct.isExit(client): // The exit's table has lost its route, so the gateway's own SYN has been steered.
		return source, ports, unix.ENETUNREACH
	}

	e, err := t.findExit(client.Addr(), server)
	if err != nil || e == (exit{}) {
		return source, ports, err
	}

	index, err := t.addExit(server, e)
	if err != nil {
		return source, ports, err
	}
	ports = exitPorts(index)
	return e.source, ports, t.checkExit(server, e, ports)
}

// findExit compares a client's route to a server with that of the host.
func (t *Interface) findExit(client netip.Addr, server netip.AddrPort) (exit, error) {
	// The route back to the client gives the interface on which its packets arrive, and the host's address there.
	back, err := t.kernel.lookUp(client, flow{proto: unix.IPPROTO_TCP})
	if err != nil || back.kind == unix.RTN_LOCAL {
		return exit{}, err
	}

	if err := t.spareLookUps(server); err != nil {
		return exit{}, err
	}

	wanted, err := t.unsteeredRoute(client, back.link, server)
	if err != nil || t.isOwnRoute(wanted, server) {
		return exit{}, err
	}

	if !back.source().IsValid() {
		return exit{}, unix.EADDRNOTAVAIL
	}
	return exit{source: back.source(), table: wanted.table}, nil
}

// spareLookUps adds the rule that [Interface.unsteeredRoute] needs, unless a server has it.
func (t *Interface) spareLookUps(server netip.AddrPort) error {
	direct := t.steered[server].direct
	if direct.sparesLookUps {
		return nil
	}
	direct.sparesLookUps = true
	return t.setDirectRules(server, direct)
}

// unsteeredRoute returns the route that a packet from an interface would take without steering.
func (t *Interface) unsteeredRoute(from netip.Addr, in int, server netip.AddrPort) (route, error) {
	return t.kernel.lookUp(server.Addr(), unsteeredFlow(from, in, server))
}

func unsteeredFlow(from netip.Addr, in int, server netip.AddrPort) flow {
	return flow{from: from, in: in, proto: unix.IPPROTO_TCP, sourcePort: lookUpPort, port: server.Port()}
}

// isOwnRoute reports whether [Interface.DialDirect] takes a route, or one of another table with the same link and
// next hop. Within one table, a route with several next hops counts as the same whichever the kernel picks.
func (t *Interface) isOwnRoute(r route, server netip.AddrPort) bool {
	source, err := uplinkAddress(server)
	if err != nil {
		return false
	}

	own, err := t.unsteeredRoute(source, 0, server)
	return err == nil && own.link == r.link && (own.table == r.table || own.nextHop() == r.nextHop())
}

// addExit returns the index of an exit, and adds its rule if it is new. It replaces an exit whose address is gone.
func (t *Interface) addExit(server netip.AddrPort, e exit) (index int, err error) {
	direct := t.steered[server].direct
	if index := slices.Index(direct.exits[:], e); index >= 0 {
		return index, nil
	}

	index = slices.IndexFunc(direct.exits[:], t.isUnused)
	if index < 0 {
		return 0, errTooManyExits
	}

	direct.exits[index] = e
	return index, t.setDirectRules(server, direct)
}

// isUnused reports whether an exit is empty, or the host has lost its address.
func (t *Interface) isUnused(e exit) bool { return e == exit{} || !t.isLocal(e.source) }

func (t *Interface) isLocal(a netip.Addr) bool {
	r, err := t.kernel.lookUp(a, flow{proto: unix.IPPROTO_TCP})
	return err == nil && r.kind == unix.RTN_LOCAL
}

// checkExit returns an error unless the ports of an exit take its route. Another program may have overridden or
// deleted the rules.
func (t *Interface) checkExit(server netip.AddrPort, e exit, ports portRange) error {
	r, err := t.kernel.lookUp(server.Addr(), flow{
		from:       e.source,
		proto:      unix.IPPROTO_TCP,
		sourcePort: ports.first,
		port:       server.Port(),
	})
	if err == nil && (r.table != e.table || r.link == t.index) {
		return unix.ENETUNREACH
	}
	return err
}

// isExit reports whether an address and port belong to one of the exits.
func (d directRules) isExit(source netip.AddrPort) bool {
	for i, e := range d.exits {
		if e.source == source.Addr() && exitPorts(i).contains(source.Port()) {
			return true
		}
	}
	return false
}
