//go:build linux

package tun

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// A pin is a policy rule that sends the packets for a tunnel's prefix to the main table, before the rules of a
// multi-WAN manager or a VPN can give them a table with only a default route. Exceptions jump over the pins, and then
// meet the host's rules as if there were no pin:
//
//	998:  to 10.2.7.0/24 goto 1000                            Another VPN has this more specific route.
//	999:  to 10.2.0.0/16 lookup main suppress_prefixlength 0  This is the pin.
//	1000: nop
//	2002: fwmark 0x200/0x3f00 lookup 2                        This is the multi-WAN manager's rule.
//
// The rules depend only on the kernel's state (pinplan.go). All gateways of a host therefore share one set, any of
// them may update it, and the pins of fallback routes stay as long as those routes do. A pin whose route is gone has
// no effect, because it ignores the main table's default route.

// tunnelAlias marks the TUN interfaces of all gateways.
const tunnelAlias = "sheaf"

// pinRounds bounds the updates that follow one change. The kernel deletes the first rule that has all the selectors
// of a request, so a round may remove another rule than it meant to.
const pinRounds = 3

// updatePins makes the pins fit the host's routes and rules. A kernel without policy routing needs none.
func updatePins(kernel *routeSocket, handle *netlink.Handle) (err error) {
	for range listAttempts {
		if err = tryUpdatePins(kernel, handle); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	return err
}

// tryUpdatePins fails if a concurrent change interrupts one of its listings.
func tryUpdatePins(kernel *routeSocket, handle *netlink.Handle) error {
	routes, err := kernel.list()
	if err != nil {
		return err
	}
	tunnels, err := tunnelLinks(handle)
	if err != nil {
		return err
	}

	for range pinRounds {
		rules, err := listRules(handle)
		if err != nil || len(rules) == 0 {
			return err
		}
		if hasRemoved, err := setPins(handle, rules, planPins(routes, rules, tunnels)); err != nil || !hasRemoved {
			return err
		}
	}
	return nil
}

// updatePins updates the pins and records a failure for [Interface.Faults]. The caller holds the routing lock.
func (t *Interface) updatePins() {
	if !t.closed {
		t.pinErr = updatePins(t.kernel, t.handle)
	}
}

// leavePins removes the pins that only the interface's own routes need. The caller holds the routing lock.
func (t *Interface) leavePins() {
	if t.link != nil {
		_ = t.handle.LinkSetDown(t.link) // This removes the routes, unless the interface is gone already.
		t.updatePins()
	}
}

// tunnelLinks returns the indexes of the gateways' interfaces.
func tunnelLinks(handle *netlink.Handle) (map[int]bool, error) {
	links, err := handle.LinkList()
	if err != nil {
		return nil, fmt.Errorf("listing the host's interfaces: %w", err)
	}

	tunnels := make(map[int]bool)
	for _, l := range links {
		if l.Attrs().Alias == tunnelAlias {
			tunnels[l.Attrs().Index] = true
		}
	}
	return tunnels, nil
}

// listRules returns the IP rules, each family's in order of precedence. A kernel without policy routing has none.
func listRules(handle *netlink.Handle) ([]netlink.Rule, error) {
	rules, err := handle.RuleList(netlink.FAMILY_ALL)
	lacksPolicyRouting := errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EAFNOSUPPORT)
	if err != nil && !lacksPolicyRouting {
		return nil, fmt.Errorf("listing the host's rules: %w", err)
	}

	return slices.DeleteFunc(rules, func(r netlink.Rule) bool {
		return r.Family != netlink.FAMILY_V4 && r.Family != netlink.FAMILY_V6
	}), nil
}

// setPins adds the wanted rules that are not listed, and then removes the other rules of pins, so that there is
// never a gap.
func setPins(handle *netlink.Handle, listed, wanted []netlink.Rule) (hasRemoved bool, _ error) {
	listed = slices.DeleteFunc(slices.Clone(listed), func(r netlink.Rule) bool { return !isPinRule(r) })
	exists := make(map[string]bool)
	for _, r := range listed {
		exists[pinKey(r)] = true
	}

	isWanted := make(map[string]bool)
	for _, r := range wanted {
		isWanted[pinKey(r)] = true
		if exists[pinKey(r)] {
			continue
		}
		// The kernel also reports EEXIST if it has a narrower rule. A later round adds this one, once that is gone.
		if err := handle.RuleAdd(&r); err != nil && !errors.Is(err, unix.EEXIST) {
			return false, fmt.Errorf("adding a policy rule that keeps packets in the tunnel: %w", err)
		}
	}

	var first error
	for _, r := range listed {
		if isWanted[pinKey(r)] {
			continue
		}
		hasRemoved = true
		if err := handle.RuleDel(&r); err != nil && !errors.Is(err, unix.ENOENT) {
			first = cmp.Or(first, fmt.Errorf("removing a policy rule that kept packets in the tunnel: %w", err))
		}
	}
	return hasRemoved, first
}

// isPinRule reports whether a rule is a pin, an exception, or the rule at which the exceptions land.
func isPinRule(r netlink.Rule) bool {
	return r.Table == pinMarker || r.SuppressIfgroup == pinMarker
}

// pinKey tells the rules of pins apart.
func pinKey(r netlink.Rule) string {
	var mask uint32
	if r.Mask != nil {
		mask = *r.Mask
	}
	return fmt.Sprintln(selectorOf(&r), r.Priority, r.Table, r.Goto,
		r.Invert, r.IifName, r.OifName, r.Mark, mask, r.Tos, r.UIDRange)
}
