//go:build linux

package tun

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"sheaf/internal/base/cidr"
	"sheaf/internal/base/prefixtable"
)

const (
	// pinPriority is that of the pins unless another program's rule comes earlier. The kernel puts a rule without a
	// priority before all others, so the value leaves room for such rules behind those of steering.
	pinPriority = 999
	// minPinPriority is that of the pins if the host's rules leave no room before them.
	minPinPriority = 2
	// maxExactPins is how many prefixes of one address family get a pin each. The kernel walks all rules for every
	// packet, so more prefixes share their pins.
	maxExactPins = 128
	// maxForeignRanges bounds the exceptions for other programs' routes inside the prefixes of one address family.
	// A prefix whose exceptions do not fit gets no pin, and [FindDetours] reports it if another rule takes its packets.
	maxForeignRanges = 1024
)

// privateRanges are the parts of a default route that get pins. The host's rules still decide about the Internet,
// because they also carry other VPNs' own packets and the replies on each uplink.
var privateRanges = []netip.Prefix{
	netip.MustParsePrefix("10.0.0.0/8"),
	netip.MustParsePrefix("100.64.0.0/10"),
	netip.MustParsePrefix("172.16.0.0/12"),
	netip.MustParsePrefix("192.168.0.0/16"),
	netip.MustParsePrefix("fc00::/7"),
}

// A pinPlanner works out the pins of one address family.
type pinPlanner struct {
	family int
	// rules are the host's rules before that of the main table, without those of pins.
	rules []rule
	// tunnelled has the gateways' prefixes in the main table.
	tunnelled prefixtable.Table[tunnelRoutes]
	// others are the routes that do not belong to a gateway.
	others []route
	// tables has those of the others that can apply to the pins' packets.
	tables routeTables
	// tunnelAddresses are the addresses of the gateways' interfaces.
	tunnelAddresses []netip.Addr
}

// tunnelRoutes says which of a gateway's routes a prefix has.
type tunnelRoutes struct{ isInstalled, hasFallback bool }

// planPins returns the rules that a host should have, in the order in which they must be added. tunnels has the
// indexes of the gateways' interfaces. These packets still follow the host's own rules:
//
//   - Those for which another table has a route that is at least as specific as the peer's subnet, or for which a rule
//     names such a destination.
//   - The tunnel's own packets, and those of a socket that is bound to an interface for which a rule exists.
//   - Those that the host sends from an uplink's IPv4 address, if a peer's supernet contains that address.
//   - Those that a rule delivers to a transparent proxy. Those that a rule or its table may discard are discarded.
//   - Those for public addresses that only a peer's default route covers.
//   - All packets on a host with VRFs, and those for a prefix that exceeds maxForeignRanges.
func planPins(routes []route, rules []rule, tunnels map[int]bool) (planned []rule) {
	for _, af := range []int{unix.AF_INET, unix.AF_INET6} {
		if !hasPolicyRouting(rules, af) {
			continue
		}

		p := pinPlanner{family: af, tables: routeTables{}}
		for _, r := range rules {
			if r.family == af && r.priority <= bypassPriority && !r.belongsToPins() {
				p.rules = append(p.rules, r)
			}
		}
		for _, r := range routes {
			if family(r.prefix.Addr()) == af {
				p.insert(r, tunnels[r.link])
			}
		}
		planned = append(planned, p.plan()...)
	}
	return planned
}

func (p *pinPlanner) insert(r route, isViaTunnel bool) {
	switch a := r.prefix.Addr(); {
	case a.IsLinkLocalUnicast() || a.IsMulticast():
	case !isViaTunnel && !r.isFallback():
		p.others = append(p.others, r)
	case r.table == unix.RT_TABLE_MAIN: // A multi-WAN manager may have copied the route into its own tables.
		has, _ := p.tunnelled.Get(r.prefix)
		has.isInstalled = has.isInstalled || isViaTunnel
		has.hasFallback = has.hasFallback || !isViaTunnel
		p.tunnelled.Insert(r.prefix, has)
	case r.kind == unix.RTN_LOCAL:
		p.tunnelAddresses = append(p.tunnelAddresses, a)
	}
}

func (p *pinPlanner) plan() []rule {
	prefixes := p.outermost()
	foreign := p.foreignRoutes()
	allRanges := p.foreignRanges(foreign)
	for _, r := range p.others {
		if !slices.Contains(overlapping(allRanges, r.prefix), r.prefix) {
			p.tables.insert(r)
		}
	}

	candidates := prefixes
	if len(prefixes) > maxExactPins {
		var obstacles prefixtable.Set
		for _, r := range foreign {
			obstacles.Insert(r.prefix, struct{}{})
		}
		candidates = p.cover(prefixes, &obstacles)
	}

	var pinned, ranges []netip.Prefix
	for _, prefix := range candidates {
		if inside := overlapping(allRanges, prefix); len(ranges)+len(inside) <= maxForeignRanges {
			pinned = append(pinned, prefix)
			ranges = append(ranges, inside...)
		}
	}
	if len(pinned) == 0 {
		return nil
	}

	exceptions := p.classifyRules(prefixes, pinned)
	exceptions.ranges = ranges
	priority, planned, hasBarrier := exceptions.place(p.family, p.rules)

	// A jump has no effect until its target exists, and the barrier must not stop the packets that are to jump over it.
	for _, prefix := range pinned {
		if pin := p.pin(prefix, priority); hasBarrier || !p.hasSameAsPin(pin, exceptions.firstOverridden) {
			planned = append(planned, pin)
		}
	}
	if hasBarrier {
		for _, prefix := range pinned {
			barrier := rule{family: p.family, priority: priority - 1, action: unix.FR_ACT_PROHIBIT, table: pinMarker}
			barrier.to = prefix
			planned = append(planned, barrier)
		}
	}
	return planned
}

// hasSameAsPin reports whether a rule of the host does the work of a pin for all packets, before a priority.
// wg-quick has such a rule, and would delete the pin together with it.
func (p *pinPlanner) hasSameAsPin(pin rule, before uint32) bool {
	return pin.minBits == 1 && slices.ContainsFunc(p.rules, func(r rule) bool {
		return r.priority < before && r.looksUp(unix.RT_TABLE_MAIN) && r.minBits == 1 && r.selector == selector{}
	})
}

// outermost returns the fewest prefixes that cover everything that needs a pin, in the order of their addresses.
func (p *pinPlanner) outermost() (prefixes []netip.Prefix) {
	var all prefixtable.Set
	for prefix := range p.tunnelled.All() {
		if prefix.Bits() >= defaultBits {
			all.Insert(prefix, struct{}{})
			continue
		}
		for _, private := range privateRanges {
			if cidr.Covers(prefix, private) {
				all.Insert(private, struct{}{})
			}
		}
	}

	for prefix := range all.All() { // A prefix comes before those inside it.
		if len(prefixes) == 0 || !cidr.Covers(prefixes[len(prefixes)-1], prefix) {
			prefixes = append(prefixes, prefix)
		}
	}
	return prefixes
}

// cover returns the fewest prefixes whose pins have the same effect as those of the given ones, which must be disjoint
// and sorted. A wider pin leaves the addresses between the prefixes alone if its look-up finds no route for them.
func (p *pinPlanner) cover(prefixes []netip.Prefix, foreign *prefixtable.Set) []netip.Prefix {
	if len(prefixes) == 1 {
		return prefixes
	}

	// lower becomes the lower half of the narrowest prefix around all of them.
	lower := prefixes[0]
	around := parentOf(lower)
	for !around.Contains(prefixes[len(prefixes)-1].Addr()) {
		lower = around
		around = parentOf(lower)
	}
	if p.hasOnlyTunnelRoutes(around, foreign) {
		return []netip.Prefix{around}
	}

	upper := slices.IndexFunc(prefixes, func(prefix netip.Prefix) bool { return !lower.Overlaps(prefix) })
	return slices.Concat(p.cover(prefixes[:upper], foreign), p.cover(prefixes[upper:], foreign))
}

func parentOf(p netip.Prefix) netip.Prefix { return netip.PrefixFrom(p.Addr(), p.Bits()-1).Masked() }

// hasOnlyTunnelRoutes reports whether a pin for a prefix would find no route but those of the gateways inside it.
func (p *pinPlanner) hasOnlyTunnelRoutes(prefix netip.Prefix, foreign *prefixtable.Set) bool {
	if prefix.Bits() < defaultBits {
		return false
	}
	for range foreign.Subnets(prefix) {
		return false
	}
	for range p.tunnelled.Supernets(prefix) { // This is a default route, whose public addresses get no pin.
		return false
	}
	for r := range p.tables.around(unix.RT_TABLE_MAIN, prefix) {
		if r.discards() && p.family == unix.AF_INET { // No rule can suppress such a route.
			return false
		}
	}
	return true
}

// foreignRoutes returns the routes of other programs in the tables that the host uses, except the default routes.
func (p *pinPlanner) foreignRoutes() (foreign []route) {
	isInUse := map[uint32]bool{unix.RT_TABLE_MAIN: true}
	for _, r := range p.rules {
		isInUse[r.table] = isInUse[r.table] || (r.table != unix.RT_TABLE_LOCAL && !r.isOwn())
	}

	for _, r := range p.others {
		if isInUse[r.table] && r.prefix.Bits() >= defaultBits {
			foreign = append(foreign, r)
		}
	}
	return foreign
}

// foreignRanges returns the parts of the gateways' prefixes for which another program has a route that is more
// specific, or that is as specific and in another table.
func (p *pinPlanner) foreignRanges(foreign []route) *prefixtable.Set {
	ranges := new(prefixtable.Set)
	for _, r := range foreign {
		if r.kind == unix.RTN_THROW {
			continue
		}
		for around := range p.tunnelled.Supernets(r.prefix) { // The first is the longest.
			if around != r.prefix || r.table != unix.RT_TABLE_MAIN {
				p.insertUntunnelled(ranges, r.prefix)
			}
			break
		}
	}
	return ranges
}

// insertUntunnelled inserts a prefix without the gateways' prefixes that are more specific still.
func (p *pinPlanner) insertUntunnelled(ranges *prefixtable.Set, prefix netip.Prefix) {
	for inner := range p.tunnelled.Subnets(prefix) {
		if inner == prefix {
			continue
		}
		for _, a := range []netip.Addr{prefix.Addr(), cidr.Last(prefix)} {
			half := netip.PrefixFrom(a, prefix.Bits()+1).Masked()
			if _, isTunnelled := p.tunnelled.Get(half); !isTunnelled {
				p.insertUntunnelled(ranges, half)
			}
		}
		return
	}
	ranges.Insert(prefix, struct{}{})
}

// overlapping returns the fewest members of a set that cover all its addresses in a prefix.
func overlapping(set *prefixtable.Set, prefix netip.Prefix) (found []netip.Prefix) {
	for range set.Supernets(prefix) {
		return []netip.Prefix{prefix}
	}
	for inner := range set.Subnets(prefix) {
		if len(found) == 0 || !cidr.Covers(found[len(found)-1], inner) {
			found = append(found, inner)
		}
	}
	return found
}

// pin returns the rule that looks up a prefix's packets in the main table, and accepts no route that is wider than the
// gateway's own.
func (p *pinPlanner) pin(to netip.Prefix, priority uint32) rule {
	r := rule{family: p.family, priority: priority, action: unix.FR_ACT_TO_TBL, table: unix.RT_TABLE_MAIN, group: pinMarker}
	r.to = to
	r.minBits = to.Bits()
	for around, has := range p.tunnelled.Supernets(to) { // The last is the widest.
		r.minBits = around.Bits()

		// wg-quick deletes every rule that ignores only default routes, because its own rule does. Half of a default
		// route therefore ignores nothing, provided that its fallback route keeps the look-up from the host's default.
		if r.minBits == 1 && has.hasFallback {
			r.minBits = 0
		}
	}
	return r
}
