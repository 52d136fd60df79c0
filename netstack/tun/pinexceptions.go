//go:build linux

package tun

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"sheaf/internal/base/cidr"
)

// A pin must not let a packet through that the host's rules discard. The rules before the pins therefore repeat the
// host's decision, in the order of the host's rules. A packet that a rule discards jumps to a barrier, unless a
// shortcut has found that an earlier rule would route it. A VPN's kill switch so applies only while the VPN is down:
//
//	994:  from 10.1.0.7 goto 1000   This exception leaves the packets to the filter.
//	995:  iif lan goto 999          This shortcut exists while table 2 has a route for the pins' prefixes.
//	996:  iif lan goto 998          This stands for the kill switch.
//	997:  goto 999
//	998:  to 10.2.0.0/16 prohibit   This is the barrier.
//	999:  to 10.2.0.0/16 lookup main suppress_prefixlength 15
//	1000: nop
//	2001: from 10.1.0.7 prohibit
//	2002: iif lan lookup 2
//	2003: iif lan prohibit
//
// An exception could not replace the barrier. If table 2 got its route while no gateway runs, the packets would take it.

// pinExceptions collects the rules that stand before the pins of one address family.
type pinExceptions struct {
	// respected are the host's rules whose packets skip the pins, whichever rule comes before them.
	respected []rule
	// ranges are the destinations whose packets skip the pins.
	ranges []netip.Prefix
	// jumps are the shortcuts and the jumps to the barrier, in the order of the host's rules.
	jumps []jump
	// firstOverridden is the priority of the first rule that the pins must come before.
	firstOverridden uint32
}

// A jump takes packets to the pins if their outcome is routed, and to the barrier if it is discarded.
type jump struct {
	selectors []selector
	outcome   outcome
}

// classifyRules returns what the host's rules need. prefixes are the gateways' own, and pinned are those of the pins.
func (p *pinPlanner) classifyRules(prefixes, pinned []netip.Prefix) *pinExceptions {
	deliversLocally := map[uint32]bool{unix.RT_TABLE_LOCAL: true}
	for _, r := range p.others {
		if r.kind == unix.RTN_LOCAL && r.prefix.Bits() < defaultBits {
			deliversLocally[r.table] = true
		}
	}

	e := &pinExceptions{firstOverridden: bypassPriority}
	var skippedUntil uint32 // A goto may take a packet past the rules before this priority.
	firstFilter := 0        // A filter is inserted at this index of the jumps.
	for _, r := range p.rules {
		to := r.to.Masked()
		hasDestination := to.IsValid() && !r.isInverted
		isSpecific := hasDestination && cidr.AnyCovers(prefixes, to)
		mayHaveShortcut := r.priority >= skippedUntil && !r.isPartial // It must select no more packets than the rule.
		isPastAllRules := r.action == unix.FR_ACT_GOTO && r.target >= bypassPriority

		switch {
		case r.action == unix.FR_ACT_NOP, hasDestination && !slices.ContainsFunc(prefixes, to.Overlaps):
			// The rule has no effect on the pins' packets.
		case r.looksUp(unix.RT_TABLE_MAIN), isPastAllRules:
			// The rule leads where the pins do, so it admits its packets in spite of any later rule.
			if mayHaveShortcut && r.minBits <= 1 && !r.isOwn() {
				e.jumps = append(e.jumps, jump{[]selector{r.selector}, routed})
				firstFilter = len(e.jumps)
			}
		case r.belongsToSteering():
			// An adopted server may lie in a refused prefix. In a routed one, the pin leads to the interface too.
			if has, _ := p.tunnelled.Lookup(to.Addr()); !has.isInstalled {
				e.respected = append(e.respected, r)
			}
		case r.discards() && e.firstOverridden != bypassPriority:
			// A rule that names a peer's subnet, or both ends, is a filter and no kill switch. It also applies to the
			// packets that a default route would take first.
			at := len(e.jumps)
			if isSpecific || (hasDestination && (r.from.IsValid() || r.in != "")) {
				at = firstFilter
			}
			e.jumps = slices.Insert(e.jumps, at, jump{[]selector{r.selector}, discarded})
		case r.discards(), // No earlier rule can take the packets out of the tunnel.
			isBypassTable(r.table),          // The tunnel's own packets must take the uplink that the host chooses.
			isSpecific,                      // The rule is as specific as the pin.
			deliversLocally[r.table],        // The packets are for a transparent proxy or the host.
			r.out != "",                     // The sender has chosen its interface.
			r.looksUp(unix.RT_TABLE_UNSPEC): // This is the rule for VRFs.
			e.respected = append(e.respected, r)
		default:
			e.firstOverridden = min(e.firstOverridden, r.priority)
			e.respected = append(e.respected, p.uplinkReplies(r)...)
			e.jumps = append(e.jumps, jump{p.partsOf(r, pinned, discarded), discarded})
			if mayHaveShortcut {
				e.jumps = append(e.jumps, jump{p.partsOf(p.forRoutedSenders(r), pinned, routed), routed})
			}
			skippedUntil = max(skippedUntil, r.target)
		}
	}
	return e
}

// forRoutedSenders narrows a rule to the sources of its table's default route, which OpenWrt limits to its IPv6 prefix.
func (p *pinPlanner) forRoutedSenders(r rule) rule {
	defaultRoute := p.tables.lookUp(r.table, netip.IPv6Unspecified())
	if senders := defaultRoute.senders(); !r.isInverted && (!r.from.IsValid() || cidr.Covers(r.from, senders)) {
		return r.withSource(senders)
	}
	return r
}

// partsOf returns selectors for the packets to the pinned prefixes for which a rule has an outcome.
func (p *pinPlanner) partsOf(r rule, pinned []netip.Prefix, wanted outcome) (parts []selector) {
	isWhole := true
	for _, prefix := range pinned {
		part := r.selector
		part.to = prefix
		if r.to.IsValid() && !r.isInverted {
			if !r.to.Overlaps(prefix) {
				continue
			}
			if r.to.Bits() > prefix.Bits() {
				part.to = r.to.Masked()
			}
		}

		if p.tables.outcomeOf(r, part.to) == wanted {
			parts = append(parts, part)
		} else {
			isWhole = false
		}
	}

	// A destination would be inverted with the rest of a rule. In that doubt, a rule that discards wins.
	switch {
	case len(parts) == 0, !isWhole && r.isInverted && wanted == routed:
		return nil
	case isWhole, r.isInverted:
		return []selector{r.selector}
	}
	return parts
}

// uplinkReplies returns the parts of a rule that let the host answer on the uplink to which the rule leads, if a
// supernet or a default route contains that uplink's address. Such a prefix also contains the uplink's other hosts,
// from which an operator may log in.
//
// IPv6 has no such exception. Its sockets repeat a failed look-up with the uplink's address, and would so evade the
// fallback routes.
func (p *pinPlanner) uplinkReplies(r rule) (parts []rule) {
	if p.family != unix.AF_INET || r.isInverted {
		return nil
	}

	uplinks := make(map[int]bool)
	for _, other := range p.others {
		if other.table == r.table && other.prefix.Bits() < defaultBits {
			uplinks[other.link] = true
		}
	}

	for _, own := range p.others {
		a := own.prefix.Addr()
		if own.kind != unix.RTN_LOCAL || !uplinks[own.link] || slices.Contains(p.tunnelAddresses, a) {
			continue
		}
		if p.tunnelled.Contains(a) && (!r.from.IsValid() || r.from.Contains(a)) {
			parts = append(parts, r.withSource(onlyAddress(a)))
		}
	}
	return parts
}

// stages joins the jumps that follow one another with the same outcome. Each stage gets a priority of its own, so the
// order within it does not matter. There are none if no rule discards, and otherwise the last one takes all packets.
func (e *pinExceptions) stages() (stages []jump) {
	for _, j := range e.jumps {
		switch last := len(stages) - 1; {
		case len(j.selectors) == 0:
		case last >= 0 && stages[last].outcome == j.outcome:
			stages[last].selectors = append(stages[last].selectors, j.selectors...)
		default:
			stages = append(stages, j)
		}
	}

	if last := len(stages) - 1; last >= 0 && stages[last].outcome == routed {
		stages = stages[:last]
	}
	if len(stages) == 0 {
		return nil
	}
	return append(stages, jump{[]selector{{}}, routed})
}

// place returns the priority of the pins among the host's rules, and the rules that jump. If hasBarrier is set, the
// barrier's rules must have the priority before that of the pins.
func (e *pinExceptions) place(af int, hostRules []rule) (priority uint32, placed []rule, hasBarrier bool) {
	stages := e.stages()
	before := uint32(1) // This many priorities come before that of the pins. The first is for the exceptions.
	if len(stages) > 0 {
		before += uint32(len(stages)) + 1
	}

	first, isAhead := e.freePriorities(hostRules, before+1)
	jumpsOverPins := func(r rule) bool { return r.priority > 0 }
	if !isAhead && len(stages) == 0 && len(e.ranges) == 0 && !slices.ContainsFunc(e.respected, jumpsOverPins) {
		return minPinPriority, nil, false // Without a jump, the pins can share the priority of another rule.
	}
	priority = first + before

	add := func(s selector, at uint32, action uint8, target uint32) {
		placed = append(placed, rule{family: af, priority: at, selector: s.widened(), action: action, table: pinMarker, target: target})
	}
	for _, r := range e.respected {
		if r.priority >= first { // An earlier rule gets its packets anyway.
			add(r.selector, first, unix.FR_ACT_GOTO, priority+1)
		}
	}
	for _, to := range e.ranges {
		add(selector{to: to}, first, unix.FR_ACT_GOTO, priority+1)
	}
	if len(placed) > 0 { // The kernel can jump only to a rule that exists.
		add(selector{}, priority+1, unix.FR_ACT_NOP, 0)
	}

	for i, stage := range stages {
		target := priority
		if stage.outcome == discarded {
			target = priority - 1
		}
		for _, s := range stage.selectors {
			add(s, first+1+uint32(i), unix.FR_ACT_GOTO, target)
		}
	}
	return priority, placed, len(stages) > 0
}

// freePriorities returns the first of some consecutive priorities that no other rule has, because a jump would skip such
// a rule. They come before the first overridden rule if there is room, and otherwise as soon after it as possible.
func (e *pinExceptions) freePriorities(hostRules []rule, count uint32) (first uint32, isAhead bool) {
	isTaken := map[uint32]bool{exemptPriority: true, SteeringPriority: true, landingPriority: true}
	for _, r := range hostRules {
		isTaken[r.priority] = true
	}
	areFree := func(first uint32) bool {
		for i := range count {
			if isTaken[first+i] {
				return false
			}
		}
		return true
	}

	for end := min(pinPriority+1, e.firstOverridden); end > count; end-- { // The local table has the priority 0.
		if areFree(end - count) {
			return end - count, true
		}
	}
	first = 1
	for !areFree(first) {
		first++
	}
	return first, false
}

// widened returns a selector that can be added to the kernel. It may match more packets than s, but never fewer.
func (s selector) widened() selector {
	if s.isPartial && s.isInverted {
		return selector{}
	}
	s.isPartial = false
	return s
}
