//go:build linux

package tun

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// fallbackProtocol identifies fallback routes. Neither rtnetlink.h nor iproute2 assigns it.
const fallbackProtocol = 115

// fallbackRoute returns an unreachable route for p. Its high metric makes it apply only while
// the interface's own route is absent.
func fallbackRoute(p netip.Prefix, metric uint32) route {
	return route{
		prefix:   p,
		table:    unix.RT_TABLE_MAIN,
		kind:     unix.RTN_UNREACHABLE,
		protocol: fallbackProtocol,
		metric:   metric,
	}
}

// PutFallbacks adds missing fallback routes and their pins in the network namespace of the calling thread. It
// needs CAP_NET_ADMIN but no interface.
func PutFallbacks(metric uint32, prefixes []netip.Prefix) error {
	kernel, err := openRouteSocket()
	if err != nil {
		return err
	}
	defer kernel.close()

	for _, p := range KernelPrefixes(prefixes...) {
		err := kernel.add(fallbackRoute(p, metric), unix.NLM_F_EXCL)
		switch {
		case errors.Is(err, unix.EPERM):
			return fmt.Errorf("fallback route %s: %w (%w): run as root or with CAP_NET_ADMIN", p, ErrPermission, err)
		case err != nil && !errors.Is(err, unix.EEXIST):
			return fmt.Errorf("fallback route %s: %w", p, err)
		}
	}
	return updatePins(kernel, new(netlink.Handle))
}

// DropFallbacks removes stale fallback routes from the network namespace of the calling thread and returns their
// prefixes. A route is stale if it has this metric and is not in keep, or if it is in keep and has another metric,
// which was derived from an earlier gateway key. It also removes the pins of those routes, and the policy rules that a
// crashed gateway has left. Removal needs CAP_NET_ADMIN.
func DropFallbacks(metric uint32, keep []netip.Prefix) (dropped []netip.Prefix, err error) {
	kernel, err := openRouteSocket()
	if err != nil {
		return nil, err
	}
	defer kernel.close()

	kept := make(map[netip.Prefix]bool)
	for _, p := range KernelPrefixes(keep...) {
		kept[p] = true
	}

	routes, err := kernel.list()
	if err != nil {
		return nil, err
	}
	for _, r := range routes {
		isStale := (r.metric == metric) != kept[r.prefix]
		if r.table != unix.RT_TABLE_MAIN || !r.isFallback() || !isStale {
			continue
		}
		if err := kernel.remove(r); err != nil {
			return dropped, fmt.Errorf("fallback route %s: removing it: %w", r.prefix, err)
		}
		dropped = append(dropped, r.prefix)
	}

	err = errors.Join(dropStaleBypasses(kernel, routes), dropStaleSteering(kernel))
	pinErr := updatePins(kernel, new(netlink.Handle))
	if len(dropped) == 0 { // The pins then belong to routes that stay, and their gateway reports the failure.
		return nil, err
	}
	return dropped, errors.Join(err, pinErr)
}

// Fallbacks returns the prefixes of the kernel's fallback routes that have the interface's metric,
// including those of an earlier run.
func (t *Interface) Fallbacks() (all []netip.Prefix, err error) {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return nil, fmt.Errorf("TUN interface %s: %w", t.name, os.ErrClosed)
	}

	routes, err := t.kernel.list()
	for _, r := range routes {
		if r.table == unix.RT_TABLE_MAIN && r.isFallback() && r.metric == t.fallback {
			all = append(all, r.prefix)
		}
	}
	return all, err
}

// Refuse gives p a fallback route that stays until [Interface.Release], whether or not p is routed
// through the interface. Exempt packets bypass it. The prefix must not be a default route.
func (t *Interface) Refuse(p netip.Prefix) error {
	t.routing.Lock()
	defer t.routing.Unlock()
	switch {
	case p.Bits() < 1 || p.Addr().Is4In6() || p != p.Masked():
		return fmt.Errorf("fallback route %s: %w", p, ErrAddress)
	case t.closed:
		return fmt.Errorf("fallback route %s: TUN interface %s: %w", p, t.name, os.ErrClosed)
	}

	if err := t.host.update(); err != nil {
		return fmt.Errorf("fallback route %s: %w", p, err)
	}
	if t.exempt.cover(p, t.host.isSupernet(p)) {
		t.updateBypass()
	}

	if _, err := t.putFallback(p); err != nil {
		return err
	}
	t.held[p] = true
	return nil
}

// Release undoes [Interface.Refuse]. The fallback route stays if p is an added route.
func (t *Interface) Release(p netip.Prefix) error {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return fmt.Errorf("fallback route %s: TUN interface %s: %w", p, t.name, os.ErrClosed)
	}

	if !t.stateOf(p).added {
		if err := t.dropFallback(p); err != nil {
			return err
		}
	}
	delete(t.held, p)
	return nil
}

// needsFallback reports whether a kernel prefix should have a fallback route.
func (t *Interface) needsFallback(part netip.Prefix) bool {
	return t.stateOf(part).added || t.held[part]
}

// SetFallback changes Config.Fallback. The interface's own routes stay in place meanwhile.
func (t *Interface) SetFallback(metric uint32) (all error) {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return fmt.Errorf("TUN interface %s: %w", t.name, os.ErrClosed)
	}

	old := t.fallback
	t.fallback = metric
	for _, p := range slices.AppendSeq(KernelPrefixes(t.sortedRoutes()...), maps.Keys(t.held)) {
		_, err := t.putFallback(p) // The new route comes first, because p may be withdrawn.
		if err == nil && old != 0 && old != metric {
			err = t.dropRoute(fallbackRoute(p, old))
		}
		all = errors.Join(all, err)
	}
	return errors.Join(all, t.applyBlocks())
}

// putFallback adds the fallback route of p and reports whether it was missing.
func (t *Interface) putFallback(p netip.Prefix) (added bool, err error) {
	if t.fallback == 0 {
		return false, nil
	}

	err = t.putRoute(fallbackRoute(p, t.fallback))
	if errors.Is(err, unix.EEXIST) {
		return false, nil
	}
	return err == nil, err
}

// dropFallback removes the fallback route of p, if there is one.
func (t *Interface) dropFallback(p netip.Prefix) error {
	if t.fallback == 0 {
		return nil
	}
	return t.dropRoute(fallbackRoute(p, t.fallback))
}
