//go:build linux

package tun

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// AddRoute routes p through the interface and adds its fallback route. It returns an
// *OverlapError if the host has a route for the same or a more specific prefix.
//
// With Config.Standby, a route for the same prefix is allowed if it [GivesWay], and the new
// route is installed only by [Interface.Select].
func (t *Interface) AddRoute(p netip.Prefix) error {
	if !p.IsValid() || p.Addr().Is4In6() || p != p.Masked() {
		return fmt.Errorf("route %s: %w: use a prefix without host bits, such as %s", p, ErrAddress, p.Masked())
	}
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return fmt.Errorf("route %s: TUN interface %s: %w", p, t.name, os.ErrClosed)
	}
	if err := t.checkOverlap(p); err != nil {
		return err
	}
	if t.standby {
		t.routes[p] = false
		return nil
	}
	added, err := t.putFallback(p) // The fallback comes first, so that there is never a gap.
	if err == nil {
		err = t.putRoute(t.route(p))
	}
	if err != nil && added {
		err = errors.Join(err, t.dropFallback(p))
	}
	if err != nil {
		return err
	}
	t.routes[p] = true
	return nil
}

// DelRoute removes a route and its fallback. The error wraps ErrNoRoute if p was never added.
func (t *Interface) DelRoute(p netip.Prefix) error {
	t.routing.Lock()
	defer t.routing.Unlock()
	if _, ok := t.routes[p]; !ok {
		return fmt.Errorf("route %s: interface %s: %w", p, t.name, ErrNoRoute)
	}
	if err := t.withdraw(p); err != nil {
		return err
	}
	delete(t.routes, p)
	return t.dropFallback(p)
}

// Select installs the wanted routes and withdraws the others, whose packets then follow the
// host's own routes. It calls the kernel only for changes. The next call retries failures.
func (t *Interface) Select(wanted func(netip.Prefix) bool) (all error) {
	t.routing.Lock()
	defer t.routing.Unlock()
	for p, installed := range t.routes {
		var err error
		switch {
		case installed == wanted(p):
			continue
		case installed:
			err = t.withdraw(p)
		default:
			err = t.putRoute(t.route(p))
		}
		if err != nil && !errors.Is(err, unix.EEXIST) {
			all = errors.Join(all, err)
			continue
		}
		t.routes[p] = !installed
	}
	return all
}

// withdraw removes the route for p from the kernel.
func (t *Interface) withdraw(p netip.Prefix) error {
	// ESRCH means that the route is already gone.
	if err := t.handle.RouteDel(t.route(p)); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("route %s: interface %s: removing it: %w", p, t.name, err)
	}
	return nil
}

// Routes returns the added routes in sorted order. The caller owns the slice.
func (t *Interface) Routes() []netip.Prefix {
	t.routing.Lock()
	defer t.routing.Unlock()
	return t.sortedRoutes()
}

func (t *Interface) sortedRoutes() []netip.Prefix {
	routes := make([]netip.Prefix, 0, len(t.routes))
	for p := range t.routes {
		routes = append(routes, p)
	}
	slices.SortFunc(routes, netip.Prefix.Compare)
	return routes
}

// putRoute adds a route to the kernel's table.
func (t *Interface) putRoute(r *netlink.Route) error {
	add := t.handle.RouteAdd
	if t.standby {
		add = t.handle.RouteAddEcmp // NLM_F_CREATE alone, which is "ip route prepend"
	}
	err := add(r)
	switch {
	case errors.Is(err, unix.EPERM):
		return errNotPermitted(fmt.Sprintf("route %s", r.Dst), err)
	case err != nil:
		return fmt.Errorf("route %s: interface %s: %w", r.Dst, t.name, err)
	}
	return nil
}

func (t *Interface) route(p netip.Prefix) *netlink.Route {
	return &netlink.Route{
		LinkIndex: t.link.Attrs().Index,
		Dst:       ipNet(p),
		Type:      unix.RTN_UNICAST,
		Scope:     netlink.SCOPE_LINK,
		Protocol:  unix.RTPROT_STATIC,
		Priority:  priority(p, t.metric, t.standby),
	}
}

// subnet is the route that the kernel makes for an address.
func (t *Interface) subnet(a netip.Prefix) *netlink.Route {
	r := t.route(a.Masked())
	r.Protocol = unix.RTPROT_KERNEL
	if a.Addr().Is4() {
		r.Src, r.Priority = a.Addr().AsSlice(), 0
	} else {
		r.Priority = 256 // IP6_RT_PRIO_ADDRCONF
	}
	return r
}

// checkOverlap looks for a host route that conflicts with p.
func (t *Interface) checkOverlap(p netip.Prefix) error {
	routes, err := t.handle.RouteList(nil, family(p.Addr()))
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return fmt.Errorf("route %s: listing the host's routes: %w", p, err)
	}
	if o := t.overlap(routes, p, false); o != nil {
		return o
	}
	return nil
}

// overlap finds a host route that overrides the route for p, or would compete with it once it
// is installed. A default route conflicts only with another default route.
func (t *Interface) overlap(routes []netlink.Route, p netip.Prefix, installed bool) *OverlapError {
	behind := !installed // The kernel lists the routes of a prefix in order of precedence.
	for i := range routes {
		r := &routes[i]
		other, ok := destination(r, p.Addr())
		own := t.link != nil && r.LinkIndex == t.link.Attrs().Index
		switch {
		case !ok || p.Bits() == 0 && other.Bits() != 0:
		case other.Addr().IsLinkLocalUnicast() || other.Addr().IsMulticast(): // IPv6 has both on every interface.
		case own && (other != p || installed):
			behind = behind || other == p
		case IsFallback(r) || IsSpare(r) && other == p && r.Priority > int(t.metric): // It is only a last resort.
		case other == p && installed && r.Priority > priority(p, t.metric, t.standby):
		case other == p && t.standby && t.link != nil && behind && IsOnward(r) && GivesWay(p, r.Priority, t.metric):
		case other.Bits() >= p.Bits() && p.Contains(other.Addr()):
			return &OverlapError{Prefix: p, Other: other, Device: t.deviceName(r.LinkIndex), Onward: t.link != nil && !own && IsOnward(r), Metric: r.Priority}
		}
	}
	return nil
}

// IsSpare reports whether r discards packets and yields to a TUN route for the same prefix.
func IsSpare(r *netlink.Route) bool {
	worst := 0
	if r.Family == netlink.FAMILY_V6 {
		worst = prioUser6
	}
	return (r.Type == unix.RTN_UNREACHABLE || r.Type == unix.RTN_BLACKHOLE || r.Type == unix.RTN_PROHIBIT) && r.Priority > worst
}

// IsOnward reports whether r leads to a network that is not directly connected.
func IsOnward(r *netlink.Route) bool {
	return r.Type == unix.RTN_UNICAST && r.Protocol != unix.RTPROT_KERNEL
}

// checkAddresses fails if another interface uses one of the addresses or its subnet.
func (t *Interface) checkAddresses(addresses []netip.Prefix) error {
	if len(addresses) == 0 {
		return nil
	}
	have, err := t.handle.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return fmt.Errorf("TUN interface: listing the host's addresses: %w", err)
	}
	for _, a := range addresses {
		for i := range have {
			if ip, ok := netip.AddrFromSlice(have[i].IP); ok && ip.Unmap() == a.Addr() {
				return fmt.Errorf("TUN interface: address %s: %w by interface %s: choose an unused address", a, ErrInUse, t.deviceName(have[i].LinkIndex))
			}
		}
		if err := t.checkOverlap(a.Masked()); err != nil {
			return fmt.Errorf("TUN interface: address %s: %w", a, err)
		}
	}
	return nil
}

func (t *Interface) addAddress(a netip.Prefix) error {
	address := &netlink.Addr{IPNet: &net.IPNet{IP: a.Addr().AsSlice(), Mask: net.CIDRMask(a.Bits(), a.Addr().BitLen())}}
	if a.Addr().Is6() {
		address.Flags = unix.IFA_F_NODAD // The link has no other host, so the address is usable at once.
	}
	err := t.handle.AddrAdd(t.link, address)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, unix.EEXIST):
		return fmt.Errorf("TUN interface %s: address %s: %w: choose an unused address", t.name, a, ErrInUse)
	case a.Addr().Is6() && (errors.Is(err, unix.EACCES) || errors.Is(err, unix.EOPNOTSUPP)):
		return fmt.Errorf("TUN interface %s: address %s: %w on this host (%w): set the sysctl net.ipv6.conf.all.disable_ipv6 to 0, or use only IPv4 addresses", t.name, a, ErrNoIPv6, err)
	case errors.Is(err, unix.EPERM):
		return errNotPermitted(fmt.Sprintf("TUN interface %s: address %s", t.name, a), err)
	}
	return fmt.Errorf("TUN interface %s: address %s: %w", t.name, a, err)
}

// deviceName returns the name of a device for a message.
func (t *Interface) deviceName(index int) string {
	if index == 0 {
		return ""
	}
	link, err := t.handle.LinkByIndex(index)
	if err != nil {
		return fmt.Sprintf("number %d", index)
	}
	return link.Attrs().Name
}

// destination returns the prefix of r. A route without one is the default route of like's
// family.
func destination(r *netlink.Route, like netip.Addr) (netip.Prefix, bool) {
	if r.Dst == nil {
		p, err := like.Prefix(0)
		return p, err == nil
	}
	ip, ok := netip.AddrFromSlice(r.Dst.IP)
	ones, _ := r.Dst.Mask.Size()
	if like.Is4() {
		ip = ip.Unmap()
	}
	return netip.PrefixFrom(ip, ones), ok && ip.BitLen() == like.BitLen()
}

func ipNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

func family(a netip.Addr) int {
	if a.Is4() {
		return netlink.FAMILY_V4
	}
	return netlink.FAMILY_V6
}
