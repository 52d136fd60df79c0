//go:build linux

package tun

import (
	"cmp"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"sheaf/internal/base/cidr"
	"sheaf/internal/base/prefixtable"
)

const (
	// pinPriority is that of the pins unless another program's rule comes earlier. The kernel puts a rule without a
	// priority before all others, so the value leaves room for such rules behind those of steering.
	pinPriority = 999
	// minPinPriority keeps the exceptions behind the rule of the local table.
	minPinPriority = 2
	// maxPinRules bounds the pins and exceptions of one address family, because the kernel walks them for every packet.
	// A prefix whose rules do not fit gets no pin, and [FindDetours] reports it if another rule takes its packets.
	maxPinRules = 128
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
	rules []netlink.Rule
	// tunnelled has the gateways' prefixes in the main table. The value is false if one has only its fallback route.
	tunnelled prefixtable.Table[bool]
	// others are the routes that do not belong to a gateway.
	others []route
	// tunnelAddresses are the addresses of the gateways' interfaces.
	tunnelAddresses []netip.Addr
}

// planPins returns the rules that a host should have, in the order in which they must be added. tunnels has the
// indexes of the gateways' interfaces. These packets still follow the host's own rules:
//
//   - Those for which another table has a route that is at least as specific as the peer's subnet, or for which a rule
//     names such a destination.
//   - The tunnel's own packets, and those of a socket that is bound to an interface for which a rule exists.
//   - Those that the host sends from an uplink's IPv4 address, if a peer's supernet contains that address.
//   - Those that a rule delivers to a transparent proxy, or discards. A rule that discards packets does not count if it
//     selects a mark, or if it follows a rule that a pin overrides, as a VPN's kill switch does.
//   - Those for public addresses that only a peer's default route covers.
//   - All packets on a host with VRFs, and those for the smallest subnets beyond maxPinRules.
func planPins(routes []route, rules []netlink.Rule, tunnels map[int]bool) (planned []netlink.Rule) {
	for _, af := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		p := pinPlanner{family: af}
		hasPolicyRouting := false
		for _, r := range rules {
			hasPolicyRouting = hasPolicyRouting || r.Family == af
			if r.Family == af && r.Priority <= bypassPriority && !isPinRule(r) {
				p.rules = append(p.rules, r)
			}
		}
		if !hasPolicyRouting {
			continue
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
		isInstalled, _ := p.tunnelled.Get(r.prefix)
		p.tunnelled.Insert(r.prefix, isInstalled || isViaTunnel)
	case r.kind == unix.RTN_LOCAL:
		p.tunnelAddresses = append(p.tunnelAddresses, a)
	}
}

func (p *pinPlanner) plan() []netlink.Rule {
	prefixes := p.outermost()
	respected, firstOverridden := p.classifyRules(prefixes)
	priority := p.priorityBefore(firstOverridden)

	var exceptions, pins []netlink.Rule
	for _, r := range respected {
		if r.Priority >= priority-1 { // An earlier rule gets its packets anyway.
			exceptions = append(exceptions, exception(r, priority))
		}
	}

	foreign := p.foreignRanges()
	for _, prefix := range prefixes {
		ranges := overlapping(foreign, prefix)
		if len(exceptions)+len(pins)+len(ranges) >= maxPinRules {
			continue
		}
		for _, to := range ranges {
			exceptions = append(exceptions, exception(p.ruleFor(to), priority))
		}
		pins = append(pins, p.pin(prefix, priority))
	}

	if len(pins) == 0 || len(exceptions) == 0 {
		return pins
	}
	return slices.Concat([]netlink.Rule{p.landing(priority)}, widest(exceptions), pins)
}

// widest leaves out each rule that only adds a source or a destination to another. The kernel would take the wider
// rule for a duplicate of it.
func widest(rules []netlink.Rule) []netlink.Rule {
	exists := make(map[string]bool)
	for _, r := range rules {
		exists[pinKey(r)] = true
	}

	return slices.DeleteFunc(rules, func(r netlink.Rule) bool {
		for _, ends := range [][2]*net.IPNet{{r.Src, nil}, {nil, r.Dst}, {nil, nil}} {
			wider := r
			wider.Src, wider.Dst = ends[0], ends[1]
			if key := pinKey(wider); key != pinKey(r) && exists[key] {
				return true
			}
		}
		return false
	})
}

// outermost returns the fewest prefixes that cover everything that needs a pin, the widest first.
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
	slices.SortStableFunc(prefixes, func(a, b netip.Prefix) int { return cmp.Compare(a.Bits(), b.Bits()) })
	return prefixes
}

// classifyRules returns the rules that must keep their packets, and the priority of the first rule that the pins for
// the prefixes must override. That is bypassPriority if there is none.
func (p *pinPlanner) classifyRules(prefixes []netip.Prefix) (respected []netlink.Rule, firstOverridden int) {
	deliversLocally := map[int]bool{unix.RT_TABLE_LOCAL: true}
	for _, r := range p.others {
		if r.kind == unix.RTN_LOCAL && r.prefix.Bits() < defaultBits {
			deliversLocally[int(r.table)] = true
		}
	}

	firstOverridden = bypassPriority
	for _, r := range p.rules {
		to := prefixOfNet(r.Dst)
		hasDestination := to.IsValid() && !r.Invert
		// A rule that discards packets after an overridden rule is a VPN's kill switch, and one that selects a mark
		// stands for an uplink that is down. Any other is a filter. The rule for VRFs is listed like one.
		isFilter := r.Table == unix.RT_TABLE_UNSPEC && r.Goto < 0 && r.Mark == 0 && firstOverridden == bypassPriority

		switch {
		case r.Table == unix.RT_TABLE_MAIN, hasDestination && !slices.ContainsFunc(prefixes, to.Overlaps):
			// The rule leads where the pins do, or has other packets.
		case isSteeringRule(r):
			// An adopted server may lie in a refused prefix. In a routed one, the pin leads to the interface too.
			if isInstalled, _ := p.tunnelled.Lookup(to.Addr()); !isInstalled {
				respected = append(respected, r)
			}
		case isBypassTable(uint32(r.Table)), // The tunnel's own packets must take the uplink that the host chooses.
			hasDestination && cidr.AnyCovers(prefixes, to), // The rule is as specific as the pin.
			deliversLocally[r.Table],                       // The packets are for a transparent proxy or the host.
			r.OifName != "",                                // The sender has chosen its interface.
			isFilter:
			respected = append(respected, r)
		default:
			firstOverridden = min(firstOverridden, r.Priority)
			respected = append(respected, p.uplinkReplies(r)...)
		}
	}
	return respected, firstOverridden
}

// uplinkReplies returns the parts of a rule that let the host answer on the uplink to which the rule leads, if a
// supernet or a default route contains that uplink's address. Such a prefix also contains the uplink's other hosts,
// from which an operator may log in.
//
// IPv6 has no such exception. Its sockets repeat a failed look-up with the uplink's address, and would so evade the
// fallback routes.
func (p *pinPlanner) uplinkReplies(r netlink.Rule) (parts []netlink.Rule) {
	if p.family != netlink.FAMILY_V4 || r.Invert {
		return nil
	}

	uplinks := make(map[int]bool)
	for _, other := range p.others {
		if other.table == uint32(r.Table) && other.prefix.Bits() < defaultBits {
			uplinks[other.link] = true
		}
	}

	from := prefixOfNet(r.Src)
	for _, own := range p.others {
		a := own.prefix.Addr()
		if own.kind != unix.RTN_LOCAL || !uplinks[own.link] || slices.Contains(p.tunnelAddresses, a) {
			continue
		}
		if _, isCovered := p.tunnelled.Lookup(a); isCovered && (!from.IsValid() || from.Contains(a)) {
			r.Src = &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(a.BitLen(), a.BitLen())}
			parts = append(parts, r)
		}
	}
	return parts
}

// priorityBefore returns the priority of the pins. No other rule has it or that of the exceptions, which would jump
// over such a rule.
func (p *pinPlanner) priorityBefore(overridden int) int {
	isTaken := map[int]bool{SteeringPriority - 1: true, SteeringPriority: true, SteeringPriority + 1: true}
	for _, r := range p.rules {
		isTaken[r.Priority] = true
	}

	priority := min(pinPriority, overridden-1)
	for priority > minPinPriority && (isTaken[priority] || isTaken[priority-1]) {
		priority--
	}
	return max(priority, minPinPriority)
}

// foreignRanges returns the parts of the gateways' prefixes for which another program has a route that is more
// specific, or that is as specific and in another table.
func (p *pinPlanner) foreignRanges() *prefixtable.Set {
	isInUse := map[uint32]bool{unix.RT_TABLE_MAIN: true}
	for _, r := range p.rules {
		table := uint32(r.Table)
		isInUse[table] = isInUse[table] || (table != unix.RT_TABLE_LOCAL && !isBypassTable(table) && !isSteeringRule(r))
	}

	ranges := new(prefixtable.Set)
	for _, r := range p.others {
		if !isInUse[r.table] || r.kind == unix.RTN_THROW || r.prefix.Bits() < defaultBits {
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

// ruleFor returns a rule that selects a destination.
func (p *pinPlanner) ruleFor(to netip.Prefix) netlink.Rule {
	r := *netlink.NewRule()
	r.Family = p.family
	r.Protocol = fallbackProtocol
	if to.IsValid() {
		r.Dst = &net.IPNet{IP: to.Addr().AsSlice(), Mask: net.CIDRMask(to.Bits(), to.Addr().BitLen())}
	}
	return r
}

func (p *pinPlanner) pin(to netip.Prefix, priority int) netlink.Rule {
	r := p.ruleFor(to)
	r.Priority = priority
	r.Table = unix.RT_TABLE_MAIN
	r.SuppressPrefixlen = 0
	r.SuppressIfgroup = pinMarker
	return r
}

// landing returns a rule that does nothing, because the kernel can jump only to a rule that exists.
func (p *pinPlanner) landing(priority int) netlink.Rule {
	r := p.ruleFor(netip.Prefix{})
	r.Priority = priority + 1
	r.Table = pinMarker
	r.Type = unix.FR_ACT_NOP
	return r
}

// exception returns a rule with the selectors of r that jumps over the pins. Package netlink omits the selectors that
// it does not know, so the exception may match more packets than r, but never fewer.
func exception(r netlink.Rule, priority int) netlink.Rule {
	r.Priority = priority - 1
	r.Goto = priority + 1
	r.Table = pinMarker
	r.Protocol = fallbackProtocol
	r.SuppressPrefixlen = -1
	r.SuppressIfgroup = -1
	r.Flow = -1
	r.TunID = 0
	return r
}
