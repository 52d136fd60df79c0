//go:build linux

package tun

import (
	"cmp"
	"slices"
)

// A ruleSet holds the policy rules that one mechanism wants the kernel to have.
type ruleSet struct {
	// wanted lists the rules in the order in which they must be added.
	wanted []rule
	// owns reports whether a listed rule belongs to the mechanism. Such a rule goes unless it is wanted.
	owns func(rule) bool
	// mustFollow reports whether a wanted rule belongs behind another mechanism's rule. It may be nil.
	mustFollow func(wanted, other rule) bool
}

// changes returns the rules to add to the listed ones, and those to remove afterwards, both in their order.
//
// The kernel can only add a rule behind the others of its priority, so a rule is moved by adding a copy and removing
// the original.
func (s ruleSet) changes(listed []rule) (missing, surplus []rule) {
	isWanted := make(map[rule]bool, len(s.wanted))
	for _, r := range s.wanted {
		isWanted[r] = true
	}

	isInPlace := make(map[rule]bool, len(s.wanted))
	for i, r := range slices.Backward(listed) { // Only the rules behind a rule can displace it.
		if !s.owns(r) {
			continue
		}

		isTooEarly := s.mustFollow != nil &&
			slices.ContainsFunc(listed[i+1:], func(later rule) bool { return s.mustFollow(r, later) })
		if !isWanted[r] || isTooEarly || slices.ContainsFunc(surplus, r.mayGoInPlaceOf) {
			surplus = append(surplus, r)
			continue
		}
		isInPlace[r] = true
	}
	slices.Reverse(surplus)

	for _, r := range s.wanted {
		if !isInPlace[r] {
			missing = append(missing, r)
			isInPlace[r] = true
		}
	}
	return missing, surplus
}

// mayGoInPlaceOf reports whether the kernel may remove r when it is asked to remove a later rule. It removes the first
// rule that has everything that the request names. Only the selectors that tell many rules apart are compared here,
// because a wrong "true" merely moves r.
func (r rule) mayGoInPlaceOf(later rule) bool {
	isSameKind := r.family == later.family && r.priority == later.priority && r.action == later.action && r.table == later.table
	return isSameKind &&
		isZeroOr(later.from, r.from) && isZeroOr(later.to, r.to) && isZeroOr(later.sourcePorts, r.sourcePorts)
}

func isZeroOr[T comparable](value, other T) bool {
	var zero T
	return value == zero || value == other
}

// isInEffect reports whether the listed rules need no change.
func (s ruleSet) isInEffect(listed []rule) bool {
	missing, surplus := s.changes(listed)
	return len(missing) == 0 && len(surplus) == 0
}

// apply makes the kernel's rules match the set, and returns the first error. It adds rules before it removes any, so
// that no packet escapes in between.
func (s ruleSet) apply(kernel *routeSocket, listed []rule) (first error) {
	missing, surplus := s.changes(listed)
	for _, r := range missing {
		first = cmp.Or(first, kernel.addRule(r))
	}
	for _, r := range surplus {
		first = cmp.Or(first, kernel.removeRule(r))
	}
	return first
}

// update lists the kernel's rules and applies the set.
func (s ruleSet) update(kernel *routeSocket) error {
	listed, err := kernel.listRules()
	if err != nil {
		return err
	}
	return s.apply(kernel, listed)
}
