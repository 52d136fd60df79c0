//go:build linux

package tun

import (
	"errors"
	"fmt"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// fallbackProtocol identifies fallback routes. Neither rtnetlink.h nor iproute2 assigns it.
const fallbackProtocol = 115

// fallbackRoute returns an unreachable route for p. Its high metric makes it apply only while
// the interface's own route is absent.
func fallbackRoute(p netip.Prefix, metric uint32) *netlink.Route {
	return &netlink.Route{Dst: ipNet(p), Type: unix.RTN_UNREACHABLE, Protocol: fallbackProtocol, Priority: int(metric)}
}

// IsFallback reports whether r is a fallback route of any gateway.
func IsFallback(r *netlink.Route) bool {
	return r.Protocol == fallbackProtocol && r.Type == unix.RTN_UNREACHABLE
}

// PutFallbacks adds missing fallback routes in the network namespace of the calling thread. It
// needs CAP_NET_ADMIN but no interface.
func PutFallbacks(metric uint32, prefixes []netip.Prefix) error {
	for _, p := range prefixes {
		err := netlink.RouteAdd(fallbackRoute(p, metric))
		switch {
		case errors.Is(err, unix.EPERM):
			return fmt.Errorf("fallback route %s: %w (%w): run as root or with CAP_NET_ADMIN", p, ErrPermission, err)
		case err != nil && !errors.Is(err, unix.EEXIST):
			return fmt.Errorf("fallback route %s: %w", p, err)
		}
	}
	return nil
}

// DropFallbacks removes stale fallback routes from the network namespace of the calling thread
// and returns their prefixes. A route is stale if it has this metric and is not in keep, or if
// it is in keep and has the metric of an earlier key. Removal needs CAP_NET_ADMIN.
func DropFallbacks(metric uint32, keep []netip.Prefix) (dropped []netip.Prefix, err error) {
	kept := make(map[netip.Prefix]bool)
	for _, p := range keep {
		kept[p] = true
	}
	for _, zero := range []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
		routes, err := netlink.RouteList(nil, family(zero))
		if err != nil {
			return dropped, fmt.Errorf("listing the host's routes: %w", err)
		}
		for i := range routes {
			p, ok := destination(&routes[i], zero)
			if !ok || !IsFallback(&routes[i]) || (routes[i].Priority == int(metric)) == kept[p] {
				continue
			}
			if err := netlink.RouteDel(fallbackRoute(p, uint32(routes[i].Priority))); err != nil && !errors.Is(err, unix.ESRCH) {
				return dropped, fmt.Errorf("fallback route %s: removing it: %w", p, err)
			}
			dropped = append(dropped, p)
		}
	}
	return dropped, nil
}

// SetFallback changes Config.Fallback. The interface's own routes stay in place meanwhile.
func (t *Interface) SetFallback(metric uint32) (all error) {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return fmt.Errorf("TUN interface %s: %w", t.name, os.ErrClosed)
	}
	for p := range t.routes {
		all = errors.Join(all, t.dropFallback(p))
	}
	t.fallback = metric
	for p := range t.routes {
		_, err := t.putFallback(p)
		all = errors.Join(all, err)
	}
	return all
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
	if err := t.handle.RouteDel(fallbackRoute(p, t.fallback)); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("fallback route %s: removing it: %w", p, err)
	}
	return nil
}
