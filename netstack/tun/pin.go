//go:build linux

package tun

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
)

// A pin is a policy rule that sends the packets for a tunnel's prefix to the main table, before the rules of a
// multi-WAN manager or a VPN can give them a table with only a default route. Exceptions jump over the pins, and then
// meet the host's rules as if there were no pin (pinexceptions.go):
//
//	998:  to 10.2.7.0/24 goto 1000                             Another VPN has this more specific route.
//	999:  to 10.2.0.0/16 lookup main suppress_prefixlength 15  This is the pin.
//	1000: nop
//	2002: fwmark 0x200/0x3f00 lookup 2                         This is the multi-WAN manager's rule.
//
// The rules depend only on the kernel's state (pinplan.go). All gateways of a host therefore share one set, any of
// them may update it, and the pins of fallback routes stay as long as those routes do. A pin whose route is gone has
// no effect, because it ignores the main table's wider routes.

// tunnelAlias marks the TUN interfaces of all gateways.
const tunnelAlias = "sheaf"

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
	rules, err := kernel.listRules()
	if err != nil {
		return err
	}

	pins := ruleSet{wanted: planPins(routes, rules, tunnels), owns: rule.belongsToPins}
	if err := pins.apply(kernel, rules); err != nil {
		return fmt.Errorf("keeping the peers' packets in the tunnel: %w", err)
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

// belongsToPins reports whether a rule is a pin, or one of those in pinexceptions.go.
func (r rule) belongsToPins() bool { return r.owner() == pinMarker }
