//go:build linux

package tun

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"sheaf/internal/base/lifecycle"
)

// routeState says what the kernel should have for a prefix.
type routeState struct {
	added     bool // The prefix has its fallback route.
	installed bool // The prefix is routed through the interface.
}

// AddRoute routes p through the interface and adds its fallback route. More specific routes of the
// host keep their packets. It returns an *OverlapError if the host has a route for the same prefix,
// unless that is the default route. Its cost does not depend on the number of routes.
//
// With Config.Standby the route stays withdrawn until [Interface.SetInstalled] installs it, and the
// host may have a route for the same prefix that [GivesWay].
func (t *Interface) AddRoute(p netip.Prefix) (err error) {
	t.routing.Lock()
	defer t.routing.Unlock()

	state := routeState{added: true, installed: !t.standby}
	if err := t.checkRoute(p); err != nil {
		return err
	}

	// The bypass comes before the route, which would otherwise take the tunnel's own packets.
	if t.exempt.cover(p, t.host.isSupernet(p)) {
		t.updateBypass()
	}

	var created []route
	defer func() {
		if err != nil {
			for _, r := range created {
				err = errors.Join(err, t.dropRoute(r))
			}
		}
	}()

	for _, part := range KernelPrefixes(p) {
		// The fallback comes first, so that there is never a gap.
		if isNew, err := t.putFallback(part); err != nil {
			return err
		} else if isNew {
			created = append(created, fallbackRoute(part, t.fallback))
		}
		if state.installed && !t.stateOf(part).installed {
			if err := t.putRoute(t.route(part)); err != nil {
				return err
			}
			created = append(created, t.route(part))
		}
	}

	t.routes[p] = state
	return nil
}

// AddNeighbour routes an address into the interface for as long as that exists. Unlike [Interface.AddRoute], it adds
// no fallback route, and the route is never withdrawn. [Interface.Keep] restores it.
func (t *Interface) AddNeighbour(a netip.Addr) error {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return fmt.Errorf("TUN interface %s: %w", t.name, os.ErrClosed)
	}

	r := t.route(netip.PrefixFrom(a, a.BitLen()))
	if err := t.putRoute(r); err != nil {
		return err
	}
	t.neighbours = append(t.neighbours, r)
	return nil
}

// checkRoute returns the reason why p cannot be added, if there is one.
func (t *Interface) checkRoute(p netip.Prefix) error {
	isSubnet := func(a netip.Prefix) bool { return a.Masked() == p && !a.IsSingleIP() }
	switch {
	case !p.IsValid() || p.Addr().Is4In6() || p != p.Masked():
		return fmt.Errorf("route %s: %w: use a prefix without host bits, such as %s", p, ErrAddress, p.Masked())
	case t.closed:
		return fmt.Errorf("route %s: TUN interface %s: %w", p, t.name, os.ErrClosed)
	case t.routes[p].added || slices.ContainsFunc(t.addresses, isSubnet):
		return &OverlapError{Prefix: p, Other: p, Device: t.name}
	}

	for _, part := range KernelPrefixes(p) {
		other, found, err := t.host.findCurrent(part, t.conflicts)
		if err != nil {
			return fmt.Errorf("route %s: %w", p, err)
		}
		if found {
			return t.overlapError(part, other)
		}
	}
	return nil
}

// conflicts reports whether a route of the host competes with the interface's for the same prefix.
func (t *Interface) conflicts(r route) bool {
	if r.isSpare() {
		return r.metric <= t.metric
	}
	return !t.standby || !r.isOnward() || !GivesWay(r.prefix, int(r.metric), t.metric)
}

func (t *Interface) overlapError(p netip.Prefix, other route) *OverlapError {
	return &OverlapError{
		Prefix: p,
		Other:  other.prefix,
		Device: t.deviceName(other.link),
		Onward: other.isOnward(),
		Metric: int(other.metric),
	}
}

// DelRoute removes a route, and its fallback unless p is refused. The error wraps ErrNoRoute if p was
// never added.
func (t *Interface) DelRoute(p netip.Prefix) (all error) {
	t.routing.Lock()
	defer t.routing.Unlock()

	if err := t.setInstalled(p, false); err != nil {
		return err
	}

	delete(t.routes, p)
	for _, part := range KernelPrefixes(p) {
		if !t.needsFallback(part) {
			all = errors.Join(all, t.dropFallback(part))
		}
	}
	return all
}

// SetInstalled installs or withdraws the route of an added prefix. While it is withdrawn, packets
// meet its fallback route, or follow the host's other routes if there is none. If the kernel
// refuses the change, [Interface.Keep] retries it.
func (t *Interface) SetInstalled(p netip.Prefix, installed bool) error {
	t.routing.Lock()
	defer t.routing.Unlock()
	return t.setInstalled(p, installed)
}

// Select installs the wanted routes and withdraws the others, as [Interface.SetInstalled] does.
func (t *Interface) Select(wanted func(netip.Prefix) bool) (all error) {
	t.routing.Lock()
	defer t.routing.Unlock()
	for p := range t.routes {
		all = errors.Join(all, t.setInstalled(p, wanted(p)))
	}
	return all
}

func (t *Interface) setInstalled(p netip.Prefix, installed bool) (all error) {
	state := t.routes[p]
	if !state.added {
		return fmt.Errorf("route %s: interface %s: %w", p, t.name, ErrNoRoute)
	}
	if state.installed == installed {
		return nil
	}

	change := t.dropRoute
	if installed {
		change = t.putRoute
	}

	// Without p, stateOf reports only what the other prefixes need.
	delete(t.routes, p)
	for _, part := range KernelPrefixes(p) {
		if !t.stateOf(part).installed { // Otherwise another prefix needs the same kernel route.
			all = errors.Join(all, change(t.route(part)))
		}
	}

	state.installed = installed
	t.routes[p] = state
	if all != nil {
		lifecycle.Signal(t.failed)
	}
	return all
}

// stateOf returns the state of a kernel prefix, which may also be one half of a default route.
func (t *Interface) stateOf(part netip.Prefix) routeState {
	state := t.routes[part]
	if part.Bits() == 1 {
		whole := t.routes[netip.PrefixFrom(part.Addr(), 0).Masked()]
		state.added = state.added || whole.added
		state.installed = state.installed || whole.installed
	}
	return state
}

// Routes returns the added routes in sorted order. The caller owns the slice.
func (t *Interface) Routes() []netip.Prefix {
	t.routing.Lock()
	defer t.routing.Unlock()
	return t.sortedRoutes()
}

func (t *Interface) sortedRoutes() []netip.Prefix {
	return slices.SortedFunc(maps.Keys(t.routes), netip.Prefix.Compare)
}

func (t *Interface) putRoute(r route) error {
	defer t.policy.invalidate() // Keep does not see the interface's own changes.
	if t.kept.claim(r) {
		return nil
	}

	flags := uint16(unix.NLM_F_EXCL)
	if t.standby { // The host may have a route with the same metric, and this one must go before it.
		flags = 0
	}

	switch err := t.kernel.add(r, flags); {
	case errors.Is(err, unix.EPERM):
		return errNotPermitted(fmt.Sprintf("route %s", r.prefix), err)
	case err != nil:
		return fmt.Errorf("route %s: interface %s: %w", r.prefix, t.name, err)
	}
	return nil
}

func (t *Interface) dropRoute(r route) error {
	defer t.policy.invalidate()
	if err := t.kernel.remove(r); err != nil {
		return fmt.Errorf("route %s: interface %s: removing it: %w", r.prefix, t.name, err)
	}
	return nil
}

// route returns the route that sends p through the interface.
func (t *Interface) route(p netip.Prefix) route {
	return route{
		prefix: p, table: unix.RT_TABLE_MAIN, link: t.index, metric: uint32(priority(p, t.metric, t.standby)),
		kind: unix.RTN_UNICAST, protocol: unix.RTPROT_STATIC, scope: unix.RT_SCOPE_LINK,
	}
}

// isHostRoute reports whether r would be in the main table without the tunnel.
func (t *Interface) isHostRoute(r route) bool {
	return r.table == unix.RT_TABLE_MAIN && r.link != t.index && !r.isFallback()
}
