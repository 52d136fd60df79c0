//go:build linux

package tun

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"sheaf/internal/base/cidr"
)

// A pin must not let a packet through that the host's rules discard, so each rule that discards has an exception.
// A VPN's kill switch selects the same packets as the VPN's own rule before it, and discards none of them while the
// VPN's table has a route. For that time, a shortcut takes those packets past the later exceptions to the pins:
//
//	996:  from 10.1.0.7 goto 1000  This is the exception for the filter.
//	997:  iif lan goto 999         This shortcut exists while table 2 has a route for the pins' prefixes.
//	998:  iif lan goto 1000        This is the exception for the kill switch.
//	999:  to 10.2.0.0/16 lookup main suppress_prefixlength 15
//	1000: nop
//	2001: from 10.1.0.7 prohibit
//	2002: iif lan lookup 2
//	2003: iif lan prohibit
//
// The exceptions and shortcuts keep the order of the host's rules, so the kernel itself decides which comes first for
// a packet.

// pinExceptions collects the rules that stand before the pins of one address family.
type pinExceptions struct {
	// stages holds exceptions at the even indexes and shortcuts at the odd ones. Each stage gets a priority of its own,
	// so the order within a stage does not matter.
	stages [][]selector
	// respected are the host's rules whose packets skip the pins, whichever rule comes before them.
	respected []rule
	// firstOverridden is the priority of the first rule that the pins must come before.
	firstOverridden uint32
}

// addAhead adds an exception that comes before all shortcuts.
func (e *pinExceptions) addAhead(s selector) { e.stages[0] = append(e.stages[0], s) }

// addStage adds exceptions or shortcuts behind all earlier ones.
func (e *pinExceptions) addStage(selectors []selector, areShortcuts bool) {
	if len(selectors) == 0 {
		return
	}
	if isShortcutStage(len(e.stages)-1) != areShortcuts {
		e.stages = append(e.stages, nil)
	}
	last := len(e.stages) - 1
	e.stages[last] = append(e.stages[last], selectors...)
}

func isShortcutStage(index int) bool { return index%2 == 1 }

// classifyRules returns what the host's rules need. prefixes are the gateways' own, and pinned are those of the pins.
func (p *pinPlanner) classifyRules(prefixes, pinned []netip.Prefix) *pinExceptions {
	deliversLocally := map[uint32]bool{unix.RT_TABLE_LOCAL: true}
	for _, r := range p.others {
		if r.kind == unix.RTN_LOCAL && r.prefix.Bits() < defaultBits {
			deliversLocally[r.table] = true
		}
	}

	e := &pinExceptions{stages: make([][]selector, 1), firstOverridden: bypassPriority}
	mayBeSkipped := false
	for _, r := range p.rules {
		to := r.to.Masked()
		hasDestination := to.IsValid() && !r.isInverted

		switch {
		case r.looksUp(unix.RT_TABLE_MAIN), hasDestination && !slices.ContainsFunc(prefixes, to.Overlaps):
			// The rule leads where the pins do, or has other packets.
		case r.belongsToSteering():
			// An adopted server may lie in a refused prefix. In a routed one, the pin leads to the interface too.
			if has, _ := p.tunnelled.Lookup(to.Addr()); !has.isInstalled {
				e.respected = append(e.respected, r)
			}
		case r.action == unix.FR_ACT_NOP:
		case isBypassTable(r.table), // The tunnel's own packets must take the uplink that the host chooses.
			hasDestination && cidr.AnyCovers(prefixes, to), // The rule is as specific as the pin.
			hasDestination && r.discards(),                 // The rule is a filter, whatever comes before it.
			deliversLocally[r.table],                       // The packets are for a transparent proxy or the host.
			r.out != "",                                    // The sender has chosen its interface.
			r.looksUp(unix.RT_TABLE_UNSPEC):                // This is the rule for VRFs.
			e.respected = append(e.respected, r)
		case r.discards() && e.firstOverridden == bypassPriority:
			e.respected = append(e.respected, r)
		default:
			e.firstOverridden = min(e.firstOverridden, r.priority)
			e.respected = append(e.respected, p.uplinkReplies(r)...)
			e.addStage(p.partsOf(r, pinned, discarded), false)
			if !mayBeSkipped && !r.isPartial { // A shortcut must not select more packets than the rule routes.
				e.addStage(p.partsOf(r, pinned, routed), true)
			}
		}
		mayBeSkipped = mayBeSkipped || (r.action == unix.FR_ACT_GOTO && r.target < bypassPriority && !r.isOwn())
	}
	return e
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

	// A destination would be inverted with the rest of a rule. In that doubt, the packets follow the host's rules.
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

// place returns the priority of the pins among the host's rules, and the rules that must be added before the pins.
func (e *pinExceptions) place(af int, hostRules []rule) (priority uint32, placed []rule) {
	if last := len(e.stages) - 1; isShortcutStage(last) { // These shortcuts would skip no exception.
		e.stages = e.stages[:last]
	}

	priority, hasRoom := e.freePriority(hostRules)
	if !hasRoom && len(e.stages) > 1 {
		e.dropShortcuts()
		priority, _ = e.freePriority(hostRules)
	}

	first := priority - uint32(len(e.stages))
	for _, r := range e.respected {
		if r.priority >= first { // An earlier rule gets its packets anyway.
			e.addAhead(r.selector)
		}
	}

	// A shortcut is added before the exceptions that it skips.
	for i, stage := range e.stages {
		jump := rule{family: af, priority: first + uint32(i), action: unix.FR_ACT_GOTO, table: pinMarker, target: priority + 1}
		if isShortcutStage(i) {
			jump.target = priority
		}
		for _, s := range stage {
			jump.selector = s.widened()
			placed = append(placed, jump)
		}
	}
	if len(placed) == 0 {
		return priority, nil
	}

	// The kernel can jump only to a rule that exists.
	landing := rule{family: af, priority: priority + 1, action: unix.FR_ACT_NOP, table: pinMarker}
	return priority, append([]rule{landing}, placed...)
}

// freePriority returns the priority for the pins. If there is room, no other rule has that priority or one of the
// stages', whose rules would jump over it.
func (e *pinExceptions) freePriority(hostRules []rule) (priority uint32, hasRoom bool) {
	isTaken := map[uint32]bool{exemptPriority: true, SteeringPriority: true, landingPriority: true}
	for _, r := range hostRules {
		isTaken[r.priority] = true
	}

	// The search ends before the priority 0, which is that of the local table.
	needed := uint32(len(e.stages) + 1)
	free := uint32(0)
	for next := min(pinPriority+1, e.firstOverridden); next > 1; next-- {
		free++
		if isTaken[next-1] {
			free = 0
		}
		if free == needed {
			return next + needed - 2, true
		}
	}
	return needed, false
}

// dropShortcuts leaves one stage, with all exceptions.
func (e *pinExceptions) dropShortcuts() {
	for i := 2; i < len(e.stages); i += 2 {
		e.stages[0] = append(e.stages[0], e.stages[i]...)
	}
	e.stages = e.stages[:1]
}

// widened returns a selector that can be added to the kernel. It may match more packets than s, but never fewer.
func (s selector) widened() selector {
	if s.isPartial && s.isInverted {
		return selector{}
	}
	s.isPartial = false
	return s
}
