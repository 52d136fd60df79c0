//go:build linux

package tun

import (
	"fmt"
	"net/netip"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// Overridden returns the sources of a steered server, or the parts of them, whose packets another program's rule takes
// first. The kernel puts a new rule before all others unless it is given a priority. Rules that depend on a firewall
// mark are not detected.
func (t *Interface) Overridden(server netip.AddrPort) (clients []netip.Prefix, err error) {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return nil, fmt.Errorf("TUN interface %s: %w", t.name, os.ErrClosed)
	}

	rules, err := t.kernel.listRules()
	if err != nil {
		return nil, err
	}
	rules = slices.DeleteFunc(rules, func(r rule) bool {
		return r.family != family(server.Addr()) || r.priority > SteeringPriority || r.table == unix.RT_TABLE_LOCAL || r.isOwn()
	})
	if len(rules) == 0 {
		return nil, nil
	}

	if err := t.host.update(); err != nil {
		return nil, err
	}
	for _, source := range t.steered[server].sources {
		for _, part := range t.partsOf(source, rules) {
			if !slices.ContainsFunc(clients, part.Overlaps) && t.missesInterface(part, server) {
				clients = append(clients, part)
			}
		}
	}
	if len(clients) == 0 {
		return nil, nil
	}

	// The packets also miss the interface while its own rules wait for their repair.
	if faults, err := t.inspectSteering(); err != nil || len(faults) > 0 {
		return nil, err
	}
	return clients, nil
}

// partsOf returns a source, followed by the parts of it that a route or one of the rules singles out.
func (t *Interface) partsOf(source netip.Prefix, rules []rule) []netip.Prefix {
	parts := []netip.Prefix{source}
	for r := range t.host.within(source) {
		parts = append(parts, r.prefix)
	}
	for _, r := range rules {
		if r.from.Overlaps(source) && r.from.Bits() > source.Bits() {
			parts = append(parts, r.from.Masked())
		}
	}

	slices.SortFunc(parts, netip.Prefix.Compare)
	return slices.Compact(parts)
}

// missesInterface reports whether the kernel keeps all the samples of some clients out of the interface.
func (t *Interface) missesInterface(clients netip.Prefix, server netip.AddrPort) (misses bool) {
	for _, f := range t.sampleFlows(clients, server.Port()) {
		r, err := t.kernel.lookUp(server.Addr(), f)
		isRejected := err == unix.EACCES || err == unix.ENETUNREACH // The other errors need not come from a rule.
		isDiverted := err == nil && r.link != t.index
		misses = isRejected || isDiverted
		if !misses {
			break
		}
	}
	return misses
}

// sampleFlows returns some flows from the clients to a port. An address of the interface
// stands for the host's programs.
func (t *Interface) sampleFlows(clients netip.Prefix, port uint16) (flows []flow) {
	isClient := func(own netip.Prefix) bool { return own.Addr() == clients.Addr() }
	if clients.IsSingleIP() && slices.ContainsFunc(t.addresses, isClient) {
		return []flow{{proto: unix.IPPROTO_TCP, port: port}}
	}

	for _, from := range samples(clients) {
		if t.isLocal(from) { // A forwarded packet cannot come from the host's own address.
			from = from.Next()
		}
		back, err := t.kernel.lookUp(from, flow{proto: unix.IPPROTO_TCP})
		if err == nil && back.kind == unix.RTN_UNICAST && clients.Contains(from) {
			flows = append(flows, flow{from: from, in: back.link, proto: unix.IPPROTO_TCP, port: port})
		}
	}
	return flows
}
