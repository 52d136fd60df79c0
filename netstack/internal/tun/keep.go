//go:build linux

package tun

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Keep restores the link state, addresses and routes until Close. Network managers flush
// foreign routes, and an interface that goes down loses all of its own. Keep calls report after
// each repair, one call at a time.
//
// To avoid fighting a deliberate change, the pause between repairs doubles up to 30 seconds. A
// minute without a repair resets it. A removed interface is not recreated, and Read then fails
// with ErrGone.
func (t *Interface) Keep(report func(Repair)) {
	changed := make(chan struct{}, 1)
	go watchNetlink(t.events, changed, t.concerns)
	var backoff backoff
	var last error
	timer := time.NewTimer(0) // Something may have changed already.
	defer timer.Stop()
	armed := true
	for {
		select {
		case _, ok := <-changed:
			if !ok {
				return
			}
			if !armed {
				armed = true
				timer.Reset(backoff.delay(time.Now()))
			}
		case now := <-timer.C:
			armed = false
			repaired, err := t.Restore()
			if len(repaired) == 0 && err == nil {
				last = nil
				continue
			}
			backoff.repaired(now)
			if len(repaired) > 0 || last == nil || err.Error() != last.Error() { // A repeated error is not reported.
				report(Repair{repaired, err, backoff.pause})
			}
			last = err
			if err != nil && !errors.Is(err, ErrGone) {
				armed = true
				timer.Reset(backoff.delay(now))
			}
		}
	}
}

// These are the delays that Keep uses.
const (
	settle     = 50 * time.Millisecond  // Changes tend to come in groups.
	firstPause = 250 * time.Millisecond // This pause follows the first repair.
	lastPause  = 30 * time.Second
	keepQuiet  = time.Minute // This much quiet resets the backoff.
)

// A backoff spaces out repairs.
type backoff struct {
	pause time.Duration // pause is the minimum time between two repairs.
	last  time.Time
}

// delay returns how long to wait for the next repair.
func (p *backoff) delay(now time.Time) time.Duration {
	if now.Sub(p.last) > keepQuiet {
		p.pause = 0
	}
	return max(settle, p.last.Add(p.pause).Sub(now))
}

// repaired notes a repair.
func (p *backoff) repaired(now time.Time) {
	p.pause = min(max(2*p.pause, firstPause), lastPause)
	p.last = now
}

// netlinkGroups announce changes to links, addresses and routes.
var netlinkGroups = []uint{unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE}

// watchNetlink signals changed for each message that concerns accepts, or for every message if
// concerns is nil. Lost messages (ENOBUFS) count as a change. It closes changed when the socket
// closes.
func watchNetlink(events *nl.NetlinkSocket, changed chan<- struct{}, concerns func(syscall.NetlinkMessage) bool) {
	defer close(changed)
	for {
		messages, _, err := events.Receive()
		if err != nil && !errors.Is(err, unix.ENOBUFS) && !errors.Is(err, unix.EINTR) {
			return
		}
		if err == nil && concerns != nil && !slices.ContainsFunc(messages, concerns) {
			continue
		}
		select {
		case changed <- struct{}{}:
		default:
		}
	}
}

// concerns reports whether a message may call for a repair. IPv4 does not announce routes that
// vanish with an interface or its last address.
func (t *Interface) concerns(m syscall.NetlinkMessage) bool {
	index := uint32(t.link.Attrs().Index)
	switch m.Header.Type {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK, unix.RTM_DELADDR: // Both have the index at offset 4.
		return len(m.Data) >= 8 && nl.NativeEndian().Uint32(m.Data[4:]) == index
	case unix.RTM_DELROUTE, unix.RTM_NEWROUTE: // A new route may have replaced ours.
		return len(m.Data) >= unix.SizeofRtMsg && t.concernsRoute(m.Data, index)
	}
	return false
}

func (t *Interface) concernsRoute(m []byte, index uint32) bool {
	attributes, err := nl.ParseRouteAttr(m[unix.SizeofRtMsg:])
	if err != nil {
		return true
	}
	deleted := false
	for _, a := range attributes {
		switch a.Attr.Type {
		case unix.RTA_OIF:
			deleted = deleted || len(a.Value) == 4 && nl.NativeEndian().Uint32(a.Value) == index
		case unix.RTA_DST:
			if ip, ok := netip.AddrFromSlice(a.Value); ok && t.hasRoute(netip.PrefixFrom(ip, int(m[1]))) {
				return true
			}
		}
	}
	return deleted
}

func (t *Interface) hasRoute(p netip.Prefix) bool {
	t.routing.Lock()
	defer t.routing.Unlock()
	return t.routes[p]
}

// Faults returns the current faults in a slice that the caller owns. The error wraps ErrGone if
// the interface was removed.
func (t *Interface) Faults() ([]Fault, error) {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return nil, nil
	}
	return t.inspect()
}

// Restore repairs faults immediately and returns those that it repaired.
func (t *Interface) Restore() (repaired []Fault, err error) {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return nil, nil
	}
	faults, err := t.inspect()
	if errors.Is(err, ErrGone) {
		_ = t.device.Close() // This unblocks Read even if the interface moved to another namespace.
	}
	for _, f := range faults {
		if f.repair == nil {
			continue
		}
		if failed := f.repair(); failed != nil {
			err = errors.Join(err, fmt.Errorf("TUN interface %s: %s: %w", t.name, f.What, failed))
			continue
		}
		repaired = append(repaired, f)
	}
	return repaired, err
}

// inspect compares the kernel's state with the configuration. It returns the faults in the
// order in which they must be repaired.
func (t *Interface) inspect() (faults []Fault, err error) {
	link, err := t.handle.LinkByIndex(t.link.Attrs().Index)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil, fmt.Errorf("TUN interface %s: %w", t.name, ErrGone)
	}
	if err != nil {
		return nil, fmt.Errorf("TUN interface %s: %w", t.name, err)
	}
	up := link.Attrs().Flags&net.FlagUp != 0
	if !up {
		faults = append(faults, Fault{What: "the interface is down", repair: func() error { return t.handle.LinkSetUp(t.link) }})
	}
	have, err := t.handle.AddrList(t.link, netlink.FAMILY_ALL)
	if err != nil {
		return faults, fmt.Errorf("TUN interface %s: listing its addresses: %w", t.name, err)
	}
	var subnets []*netlink.Route // The kernel recreates the others when the link or address returns.
	for _, a := range t.addresses {
		if !slices.ContainsFunc(have, func(h netlink.Addr) bool { return h.IPNet.String() == a.String() }) {
			faults = append(faults, Fault{What: fmt.Sprintf("address %s is missing", a), repair: func() error { return t.addAddress(a) }})
		} else if up && !a.IsSingleIP() {
			subnets = append(subnets, t.subnet(a))
		}
	}
	for _, f := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		more, err := t.inspectRoutes(f, subnets)
		faults = append(faults, more...)
		if err != nil {
			return faults, err
		}
	}
	return faults, nil
}

// inspectRoutes checks the subnet routes and the added routes of one address family.
func (t *Interface) inspectRoutes(of int, subnets []*netlink.Route) (faults []Fault, err error) {
	routes, err := t.handle.RouteList(nil, of)
	if err != nil {
		return nil, fmt.Errorf("TUN interface %s: listing the host's routes: %w", t.name, err)
	}
	missing := func(p netip.Prefix, what string, r *netlink.Route) bool {
		if contains(routes, r) {
			return false
		}
		faults = append(faults, Fault{Route: p, What: fmt.Sprintf("%s %s is missing", what, r.Dst), repair: func() error { return t.putRoute(r) }})
		return true
	}
	for _, r := range subnets {
		if nl.GetIPFamily(r.Dst.IP) == of {
			missing(netip.Prefix{}, "route", r)
		}
	}
	for _, p := range t.sortedRoutes() {
		if family(p.Addr()) != of {
			continue
		}
		installed := t.routes[p] && !missing(p, "route", t.route(p))
		if t.fallback != 0 {
			missing(p, "fallback route", fallbackRoute(p, t.fallback))
		}
		if o := t.overlap(routes, p, installed); o != nil {
			faults = append(faults, Fault{Route: p, What: o.Error()})
		}
	}
	return faults, nil
}

// contains reports whether the kernel has listed a route.
func contains(routes []netlink.Route, want *netlink.Route) bool {
	like, _ := netip.AddrFromSlice(want.Dst.IP)
	p, _ := destination(want, like)
	return slices.ContainsFunc(routes, func(r netlink.Route) bool {
		dst, ok := destination(&r, like)
		return ok && dst == p && r.Type == want.Type &&
			(want.LinkIndex == 0 || r.LinkIndex == want.LinkIndex) && (want.Priority == 0 || r.Priority == want.Priority)
	})
}
