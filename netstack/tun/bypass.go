//go:build linux

package tun

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// A bypass routes exempt packets as if the tunnel did not exist. Policy rules send them to a table
// that holds a copy of the host's own routes.
//
// The rules match ports instead of a firewall mark. The kernel then applies them to its reverse
// path check too, so strict rp_filter works without firewall rules.
type bypass struct {
	// kernel is separate from the interface's socket, whose changes are hidden from a Host. A Host must notice
	// changes to the copied routes.
	kernel *routeSocket
	table  uint32
}

const (
	// The table's number is bypassTables plus the interface index, so a table whose interface is gone can be
	// recognised as stale.
	bypassTables = fallbackProtocol << 24
	// bypassPriority puts the rules just before that of the main table.
	bypassPriority = 32765
)

// isBypassTable reports whether a routing table belongs to the bypass of any gateway.
func isBypassTable(table uint32) bool { return table>>24 == bypassTables>>24 }

// apply makes the kernel bypass the tunnel for exactly these exemptions.
func (b bypass) apply(exemptions []Exemption, isHostRoute func(route) bool) error {
	listed, err := b.kernel.list()
	if err != nil {
		return err
	}
	if len(exemptions) == 0 {
		return errors.Join(b.setRules(nil), b.setRoutes(listed, nil))
	}

	// If the host has no route, an unreachable default route stops the look-up from continuing in the main table.
	wanted := []route{fallbackRoute(netip.PrefixFrom(netip.IPv4Unspecified(), 0), math.MaxInt32)}
	if slices.ContainsFunc(listed, func(r route) bool { return r.prefix.Addr().Is6() }) {
		wanted = append(wanted, fallbackRoute(netip.PrefixFrom(netip.IPv6Unspecified(), 0), math.MaxInt32))
	}
	for _, r := range listed {
		if isHostRoute(r) {
			wanted = append(wanted, r)
		}
	}

	// A next hop must be reachable before a route can use it.
	slices.SortStableFunc(wanted, func(x, y route) int {
		return cmp.Or(cmp.Compare(y.scope, x.scope), y.prefix.Bits()-x.prefix.Bits())
	})
	return errors.Join(b.setRoutes(listed, wanted), b.setRules(exemptions))
}

// setRoutes makes the table hold copies of the wanted routes, and returns the first error.
func (b bypass) setRoutes(listed, wanted []route) (first error) {
	missing := make(map[route]bool, len(wanted))
	for i := range wanted {
		wanted[i].table = b.table
		// After a crash, dropStaleBypasses recognises the copies by their protocol.
		wanted[i].protocol = fallbackProtocol
		missing[wanted[i]] = true
	}

	for _, r := range listed {
		if r.table == b.table && !missing[r] {
			first = cmp.Or(first, b.kernel.remove(r))
		}
		delete(missing, r)
	}

	// The routes are added in the order of wanted, because a next hop must be reachable before a route uses it.
	for _, r := range wanted {
		if !missing[r] {
			continue
		}
		if err := b.kernel.add(r, unix.NLM_F_APPEND); err != nil && !errors.Is(err, unix.EEXIST) {
			first = cmp.Or(first, fmt.Errorf("copying route %v: %w", r.prefix, err))
		}
	}
	return first
}

// setRules makes the kernel have the rules of exactly these exemptions.
func (b bypass) setRules(exemptions []Exemption) error {
	listed, err := b.kernel.listRules()
	if err != nil {
		return err
	}

	set := ruleSet{owns: func(r rule) bool { return r.table == b.table }}
	for _, e := range exemptions {
		for _, af := range []int{unix.AF_INET, unix.AF_INET6} {
			a := cmp.Or(e.Remote.Addr(), e.Local.Addr())
			isListenersFamily := !a.IsValid() && hasPolicyRouting(listed, af) // A listener's host may lack IPv6.
			if isListenersFamily || (a.IsValid() && family(a) == af) {
				set.wanted = append(set.wanted, b.rule(af, e))
			}
		}
	}
	if len(exemptions) > 0 {
		set.wanted = append(set.wanted, b.inertRule())
	}

	// A kernel that ignores the ports would send all of the host's packets around the tunnel.
	if len(exemptions) > 0 && !slices.Contains(listed, b.inertRule()) {
		if err := b.kernel.checkPortRules(b.inertRule()); err != nil {
			return fmt.Errorf("%w; otherwise add a host route for each peer's outer address", err)
		}
	}
	return set.apply(b.kernel, listed)
}

// rule returns the rule of an exemption in one address family.
func (b bypass) rule(af int, e Exemption) rule {
	r := rule{family: af, priority: bypassPriority, action: unix.FR_ACT_TO_TBL, table: b.table}
	r.proto = e.Proto
	r.from = onlyAddress(e.Local.Addr())
	r.sourcePorts = onlyPort(e.Local.Port())
	r.to = onlyAddress(e.Remote.Addr())
	r.ports = onlyPort(e.Remote.Port())
	return r.forOwnPackets()
}

// inertRule matches nothing, because the local table comes first. The reverse path check sees ports
// only if some rule needs them for incoming packets (fib_rule_requires_fldissect in the kernel).
func (b bypass) inertRule() rule {
	r := b.rule(unix.AF_INET, Exemption{Proto: unix.IPPROTO_UDP, Remote: netip.MustParseAddrPort("127.0.0.1:0")})
	r.in = ""
	return r
}

// dropStaleBypasses removes the rules and tables that crashed gateways have left in the calling
// thread's network namespace.
func dropStaleBypasses(kernel *routeSocket, listed []route) (all error) {
	handle := new(netlink.Handle)
	seen := make(map[uint32]bool)
	for _, r := range listed {
		isBypassRoute := r.table > bypassTables && !isBlockTable(r.table) && r.protocol == fallbackProtocol
		if !isBypassRoute || seen[r.table] {
			continue
		}

		seen[r.table] = true
		if _, err := handle.LinkByIndex(int(r.table - bypassTables)); errors.As(err, &netlink.LinkNotFoundError{}) {
			all = errors.Join(all, bypass{kernel, r.table}.apply(nil, nil))
		}
	}
	return all
}
